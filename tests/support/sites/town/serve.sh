trap exit TERM
mkdir /pages
echo "$WHO" >/pages/index.html
busybox cp /site/* /pages 2>/dev/null
# The peers that answered at the start.
ask() { for name in front seed auth api game exporter dashboard editor preview; do busybox timeout 2 wget -qO- "http://$name/" 2>/dev/null & done | busybox sort; }
test "$WHO" = front && ask >/pages/first
busybox sleep "${SLOW:-0}"
httpd -h /pages
mkdir /pages/cgi-bin
{ echo '#!/bin/sh'; busybox grep ^ask /serve.sh; echo 'echo; ask'; } >/pages/cgi-bin/peers
busybox chmod +x /pages/cgi-bin/peers
while :; do busybox sleep 600 & wait; done
