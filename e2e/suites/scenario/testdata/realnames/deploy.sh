# A script that knows nothing of the sidecar.
put() { curl -sS -X PUT "http://$1:8080/"; }
greeting() { head -n 1 <"/dev/tcp/$1/5432"; }

put plans.shop.test
put second.shop.test
put first.shop.test
greeting db
greeting 2001:db8::10
curl -sS --cacert ca.pem https://example.com:8443/
curl -sS http://eu.mirror.test:8080/
perl -MIO::Socket -e '$l = IO::Socket::INET->new(Listen => 1, LocalPort => 5432) or die; IO::Socket::INET->new("127.0.0.1:5432") or die; print "own server\n"'

curl -s https://limited.shop.test:8443/v1 || echo refused
curl -s http://unlisted.test:8080/ || echo refused
curl -s http://192.0.2.12:8080/ || echo refused
curl -s http://plans.shop.test:81/ || echo refused
