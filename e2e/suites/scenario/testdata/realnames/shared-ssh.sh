# Prints the client's port for each way to start ssh. Equal ports mean a shared connection.
port='echo $SSH_CONNECTION | cut -d" " -f2'
ssh web1.shop.test "$port"
ssh web1.shop.test "$port"
ssh -S /mnt/explicit web1.shop.test "$port"
/usr/bin/ssh web1.shop.test "$port" 2>/dev/null
scp /etc/hosts web1.shop.test:copy
