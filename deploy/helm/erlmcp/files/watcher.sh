#!/bin/sh
# Runs beside each proxy, and withdraws another proxy from the Service when its host stops responding.
#
# It marks that pod as not ready, as Kubernetes would about 45 seconds later. A kubelet that can reach
# the API server restores the pod's true status. This script never exits by itself, because that
# would make its own proxy unready.
#
# Both pods are changed conditionally, so two proxies cannot withdraw each other. A host that loses
# only its pod network stays in the Service, because its kubelet restores the proxy. A proxy on every
# host would also save open connections, but costs a pod per host, and ingress controllers bypass it.
set -u
ACCOUNT=/run/secrets/kubernetes-api
TUNNEL_PORT=8082
LIST_EVERY_ROUNDS=10

# The image has no other HTTPS client that verifies certificates.
start_tunnel() {
	haproxy -db -f /etc/erlmcp-haproxy/tunnel.cfg &
	tunnel=$!
}

# Print the response of the API server. Fails unless its status is 200.
request() { # method, path after "pods", body
	response=$({
		printf '%s\r\n' "$1 /api/v1/namespaces/$POD_NAMESPACE/pods$2 HTTP/1.0" "Host: kubernetes.default.svc" \
			"Authorization: Bearer $(cat "$ACCOUNT/token")" "Content-Type: application/strategic-merge-patch+json" \
			"Content-Length: ${#3}" ""
		printf %s "$3"
	} | timeout 3 nc 127.0.0.1 "$TUNNEL_PORT")
	case $response in
	"HTTP/1."?" 200 "*) printf '%s\n' "$response" ;;
	*)
		echo "Kubernetes API: $1 pods$2 failed: $(printf '%s\n' "${response:-no response}" | head -n 1)" >&2
		return 1
		;;
	esac
}

# Print NAME,RESOURCE_VERSION,HOST_IP,POD_IP for each ready pod of an app that is not being deleted.
# The indentation identifies a field, because JSON strings cannot contain line breaks.
ready_pods() {
	list=$(request GET "?labelSelector=app%3D$1&pretty=true" "") || return
	printf '%s\n' "$list" | awk -F '"' '
		{ depth = match($0, /[^ ]/) - 1 }
		depth == 4 && /[{]/ { split("", pod) }
		depth == 8 && !($2 in pod) { pod[$2] = $4 }
		depth == 12 && $2 == "type" { type = $4 }
		depth == 12 && $2 == "status" && type == "Ready" { pod["Ready"] = $4 }
		depth == 4 && /[}]/ && pod["Ready"] == "True" && !("deletionTimestamp" in pod) {
			print pod["name"] "," pod["resourceVersion"] "," pod["hostIP"] "," pod["podIP"]
		}'
}

field() { # number, a line of ready_pods
	echo "$2" | cut -d , -f "$1"
}

# The kernel accepts the connection, so a busy process does not count as lost.
accepts() { # address, port, attempts
	attempts=$3
	until timeout "$CHECK_SECONDS" nc "$1" "$2" -e true 2>/dev/null; do
		[ $((attempts -= 1)) -gt 0 ] || return 1
	done
}

# Succeeds if a member on a third host responds, which shows that this host is not the one cut off.
has_witness() { # this host's address, the lost host's address
	for member in $(ready_pods "$MEMBERS_APP"); do
		case $(field 3 "$member") in
		"$1" | "$2") ;;
		*) ! accepts "${member##*,}" 8080 1 || return 0 ;;
		esac
	done
	echo "Not withdrawing the proxy on $2: no member on a third host responds"
	return 1
}

# Fails if the pod has changed since it was listed.
set_condition() { # a line of ready_pods, type, status, message
	now=$(date -u +%Y-%m-%dT%H:%M:%SZ)
	request PATCH "/${1%%,*}/status" "$(printf '{"metadata": {"resourceVersion": "%s"}, "status": {"conditions": [
		{"type": "%s", "status": "%s", "reason": "ProxyUnreachable", "message": "%s", "lastTransitionTime": "%s"}]}}' \
		"$(field 2 "$1")" "$2" "$3" "$4" "$now")" >/dev/null
}

# Fails if the attempt should be repeated. Only a ready proxy withdraws another, and it changes its own
# pod first. Of two proxies that try to withdraw each other, at most one can therefore succeed.
withdraw() { # pod name
	proxies=$(ready_pods "$MEMBERS_APP-haproxy") || return
	lost=$(echo "$proxies" | grep "^$1,") || return 0
	own=$(echo "$proxies" | grep "^$POD_NAME,") || return
	has_witness "$(field 3 "$own")" "$(field 3 "$lost")" || return
	! accepts "${lost##*,}" 8081 1 || return
	set_condition "$own" erlmcp/WithdrewProxy True "cannot connect to $1" &&
		set_condition "$lost" Ready False "$POD_NAME cannot connect to this pod" &&
		echo "Withdrew $1 from the Service: it does not accept connections"
}

# Only a proxy that has responded is watched, so a network policy that separates the proxies has no effect.
check_peers() {
	previous=$watched
	watched=
	for peer in $peers; do
		name=${peer%%,*}
		[ "$name" != "$POD_NAME" ] || continue
		if accepts "${peer##*,}" 8081 $((CHECK_FAILURES - 1)); then
			watched="$watched $name "
		elif [ "${previous#*" $name "}" != "$previous" ]; then
			withdraw "$name" || watched="$watched $name "
		fi
	done
	[ "$watched" = "$previous" ] || echo "Watching:${watched:- no other proxy}"
}

trap exit TERM INT USR1
peers='' watched='' round=0
start_tunnel
while :; do
	sleep "$CHECK_SECONDS"
	if ! kill -0 "$tunnel" 2>/dev/null; then
		start_tunnel
		continue
	fi
	if [ $((round % LIST_EVERY_ROUNDS)) = 0 ] && listed=$(ready_pods "$MEMBERS_APP-haproxy"); then
		peers=$listed
	fi
	round=$((round + 1))
	check_peers
done
