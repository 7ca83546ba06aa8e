# Configuration of forgeyard-sidecar. Write the name of this machine and those of your
# authorities, put a join token into join_token_file (`forgeyard token create`), and
# start the service. More is in /usr/share/doc/forgeyard-sidecar/examples/sidecar.yaml.

node: runner-1   # no other machine may have it

authority:
  addresses: [authority.internal:7400]
  people_address: authority.internal:7401   # to join
  ca_file: /etc/forgeyard/ca.pem
  join_token_file: /etc/forgeyard/join.token

session:
  grace: 2m   # commands are paused, not killed, while the authority is away

data_dir: /var/lib/forgeyard-sidecar
local:
  socket: /run/forgeyard-sidecar/local.sock
