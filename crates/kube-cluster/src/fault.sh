# Injects one fault into containers. It runs in a privileged pod on their node, with the node's processes in view.
#
#     fault.sh crash|pause|partition|undo NODE_ADDRESS CONTAINER_ID…
#
# It prints `began` when the fault has hit. A pause or a partition lasts while empty lines arrive on standard input. It ends
# with the input, or after 30 s without a line, so it never outlasts its caller for long. A partition then prints its number of hits.
set -eu
verb=$1 node_address=$2
shift 2
ids=$(echo "$@" | tr ' ' '|')

# The monitor of CRI-O has the ID in the name of its group, too, after `conmon-`.
processes() { grep -slE "([/:]|[^n]-)($ids)" /proc/[0-9]*/cgroup | cut -d/ -f3; }
# A process may end between the search and the signal.
signal() { for pid in $(processes); do kill "-$1" "$pid" 2>/dev/null || true; done; }
fail() { echo "$1" >&2 && exit 1; }
in_pod() { nsenter "-n/proc/$$/fd/4" "$@"; }
# The packets that the pod could not send, and those that it has dropped.
hits() {
    in_pod cat /proc/net/snmp /proc/net/netstat | awk '
        NR % 2 { split($0, names); next }
        { for (i = 2; i <= NF; i++) if (names[i] ~ /^(OutNoRoutes|IPReversePathFilter)$/) sum += $i }
        END { print sum + 0 }'
}
# Calls a function at the end. The file keeps the helper pod alive until then.
at_end() {
    trap "set +e; trap '' PIPE; $1; rm -f /dev/shm/fault.$$" EXIT
    trap exit HUP INT PIPE TERM
    : >"/dev/shm/fault.$$"
}
hold() {
    echo began
    while read -r -t 30 line && [ -z "$line" ]; do :; done
}
remove_rules() {
    for pref in 7101 7100; do
        while in_pod ip rule del pref $pref 2>/dev/null; do :; done
    done
}
enter_network() {
    exec 4<"/proc/$first/ns/net"
    [ "$(readlink /proc/$$/fd/4)" != "$(readlink /proc/1/ns/net)" ]
}
end_partition() {
    remove_rules
    in_pod sh -c "echo $filter >$FILTER"
    echo $(($(hits) - earlier_hits))
}

first=$(processes | head -n 1)
[ -n "$first" ] || fail "its node shows no process of the container"
case $verb in
crash)
    # One command kills all, so that no process reacts to the end of another.
    kill -KILL $(processes) 2>/dev/null || true
    for _ in $(seq 100); do
        grep -qs '^State:.[^Z]' "/proc/$first/status" || { echo began && exit; }
        sleep 0.05
    done
    fail "the process does not end"
    ;;
undo)
    signal CONT
    if enter_network; then remove_rules; fi
    echo began
    ;;
pause)
    at_end 'signal CONT'
    # The second round stops the children that were started during the first.
    signal STOP && signal STOP
    for pid in $(processes); do grep -s '^State:.T' "/proc/$pid/status" || true; done | grep -q . || fail "no process has stopped"
    hold
    ;;
partition)
    enter_network || fail "the pod has the network of its node"
    # The kubelet's probes come from the node or from the gateway.
    kept=$({ echo "$node_address" && in_pod ip route | sed -n 's/^default via \([^ ]*\).*/\1/p'; } | sort -u)
    # This filter drops the packets from addresses to which there is no route.
    FILTER=/proc/sys/net/ipv4/conf/all/rp_filter
    filter=$(in_pod cat $FILTER) earlier_hits=$(hits)
    at_end end_partition
    for address in $kept; do in_pod ip rule add pref 7100 to "$address" lookup main; done
    in_pod sh -c "echo 1 >$FILTER"
    in_pod ip route replace blackhole 0.0.0.0/0 table 101
    in_pod ip rule add pref 7101 lookup 101
    hold
    ;;
esac
