#!/usr/bin/env bash
# A Ceph to try things with: one monitor, one OSD, one metadata server and one manager, with all their files below DIR. The data
# is in memory, at most 1 GiB, and ends with it.
#
#   small-ceph.sh up DIR      then: holdfast up --ceph DIR
#   small-ceph.sh down DIR
#
# ADDRESS and PORT say where it listens; 127.0.0.1 and 3300 otherwise. For `ceph` as its administrator: export CEPH_CONF=DIR/ceph.conf
# Debian's packages: ceph-mon ceph-osd ceph-mds ceph-mgr ceph-fuse
set -euo pipefail

fail() {
    echo "error: $1" >&2
    exit 1
}

[ $# = 2 ] || fail "usage: small-ceph.sh up|down DIR"
dir=$(realpath -m "$2")
own=$dir/small-ceph
address=${ADDRESS:-127.0.0.1} port=${PORT:-3300}
export CEPH_CONF=$dir/ceph.conf

stop() {
    for file in "$own"/*.pid; do
        pid=$(cat "$file" 2>/dev/null) || continue
        if grep -qaF "$own" "/proc/$pid/cmdline" 2>/dev/null; then
            kill -KILL "$pid"
            while grep -qaF "$own" "/proc/$pid/cmdline" 2>/dev/null; do sleep 0.05; done
        fi
    done
    rm -rf --one-file-system "$own" "$CEPH_CONF" "$dir/ceph.client.holdfast.keyring"
    rmdir --ignore-fail-on-non-empty "$dir"
}

write_config() {
    cat >"$CEPH_CONF" <<END
[global]
fsid = $1
mon host = v2:$address:$port
ms bind msgr1 = false
keyring = $own/keyring
run dir = $own
crash dir = $own
log file = $own/\$name.log
mon cluster log file = $own/cluster.log
auth allow insecure global id reclaim = false
osd pool default size = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
[mon]
public addr = v2:$address:$port
mon data = $own/mon
mon data avail crit = 0
mon data avail warn = 0
mon warn on pool no redundancy = false
mgr initial modules = iostat
# Otherwise each change waits for a second.
paxos propose interval = 0.02
paxos min wait = 0.01
[osd]
public addr = $address
cluster addr = $address
osd data = $own/osd
osd objectstore = memstore
memstore device bytes = 1073741824
[mds]
public addr = $address
[mgr]
public addr = $address
[client]
admin socket =
log file =
END
}

key() { ceph-authtool "$own/keyring" --gen-key --name "$@"; }
daemon() { "ceph-$1" --conf "$CEPH_CONF" --id "$2" --pid-file "$own/$1.pid"; }

# Fails with the manager's error if it cannot provide subvolumes.
check_manager() {
    if grep -qE "(Error loading module|Failed to construct class in|Unhandled exception from module) 'volumes'" "$own/mgr.a.log"; then
        echo "The manager of Ceph cannot load its module \"volumes\":"
        # The lines of a traceback, unlike the others, begin without a time.
        awk '/ Loading python module / { mine = /.volumes.$/ } mine && NF && !/^[0-9]+-[0-9]+-/' "$own/mgr.a.log" | tail -n 3 | grep . ||
            grep -F "'volumes'" "$own/mgr.a.log" | tail -n 3
        return 1
    fi
    if ! grep -qaF "$own" "/proc/$(cat "$own/mgr.pid")/cmdline"; then
        echo "The manager of Ceph has ended:"
        tail -n 3 "$own/mgr.a.log"
        return 1
    fi
}

start() {
    fsid=$(cat /proc/sys/kernel/random/uuid) osd=$(cat /proc/sys/kernel/random/uuid)
    write_config "$fsid"
    ceph-authtool --create-keyring "$own/keyring"
    key mon. --cap mon 'allow *'
    key client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mds 'allow *' --cap mgr 'allow *'
    key osd.0 --cap mon 'allow profile osd' --cap mgr 'allow profile osd' --cap osd 'allow *'
    key mds.a --cap mon 'allow profile mds' --cap mgr 'allow profile mds' --cap osd 'allow *' --cap mds 'allow *'
    key mgr.a --cap mon 'allow profile mgr' --cap osd 'allow *' --cap mds 'allow *'
    monmaptool --create --fsid "$fsid" --addv a "[v2:$address:$port]" "$own/monmap"
    ceph-mon --id a --mkfs --monmap "$own/monmap" --keyring "$own/keyring"
    daemon mon a
    ceph config set mgr mgr/devicehealth/enable_monitoring false --force
    daemon mgr a
    ceph osd new "$osd" 0
    ceph-osd --id 0 --mkfs --osd-uuid "$osd"
    daemon osd 0
    ceph osd pool create meta 1
    ceph osd pool create data 1
    ceph fs new fs meta data
    daemon mds a
    # The two commands that a real cluster needs, too.
    ceph config set mon mon_osd_blocklist_default_expire 315360000
    ceph auth get-or-create client.holdfast mon 'allow r, allow command "osd blocklist"' mgr 'allow rw' \
        mds 'allow rw path=/volumes' osd 'allow rw tag cephfs data=*' -o "$dir/ceph.client.holdfast.keyring"
    chmod 600 "$dir/ceph.client.holdfast.keyring"
    until said=$(timeout 20 ceph fs subvolume ls fs 2>&1); do
        check_manager
        [ "$SECONDS" -lt 240 ] || fail "Ceph lists no subvolumes after four minutes: ${said##*$'\n'}"
        sleep 1
    done
}

case $1 in
up)
    for program in ceph-mon ceph-osd ceph-mds ceph-mgr ceph-fuse; do
        command -v $program >/dev/null || fail "$program is missing: apt install ceph-mon ceph-osd ceph-mds ceph-mgr ceph-fuse"
    done
    [ ! -s "$CEPH_CONF" ] || fail "$CEPH_CONF exists already"
    umask 077
    mkdir -p "$own/osd"
    echo "starting Ceph; this takes half a minute"
    exec 3>&2
    trap '[ $? = 0 ] || { tail -n 5 "$own/start.log"; stop; echo "error: Ceph has not started"; } >&3' EXIT
    start >"$own/start.log" 2>&1 3>&-
    echo "Ceph runs; to use it: holdfast up --ceph $2"
    ;;
down)
    [ -d "$own" ] || fail "this script has started no Ceph in $dir"
    stop
    ;;
*) fail "usage: small-ceph.sh up|down DIR" ;;
esac
