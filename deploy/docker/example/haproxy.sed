# Adapts deploy/balancers/haproxy.cfg to containers, whose addresses change, on a busy laptop.
s/server node([123]) .*/server erlmcp-\1 erlmcp-\1:8080 resolvers engine resolve-prefer ipv4 init-addr none/
s/timeout check .*/timeout check 1s/
s/inter [0-9]+m?s fastinter [0-9]+ms/inter 500ms fastinter 100ms/
# A reconnected container has a new address, but HAProxy would reuse its connections to the old one.
/^backend (nodes|anybody)/a\	option http-server-close
# Otherwise, HAProxy sizes its tables for the engine's limit on descriptors, which can be a billion.
/^global/a\	maxconn 400
s/maxconn 10000/maxconn 190/
s/conn_cur gt 1000/conn_cur gt 19/
s/fe_conn gt 8000/fe_conn gt 152/
$a\
\
resolvers engine\
	parse-resolv-conf\
	hold valid 1s
