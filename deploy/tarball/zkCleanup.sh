#!/usr/bin/env bash
# Removes old snapshots and transaction logs of the server in zoo.cfg, as Apache ZooKeeper's script of this name does.
# shellcheck disable=SC1091,SC2154 # zkServer.sh finds zoo.cfg and quoll

PATH=${PATH:+$PATH:}/usr/local/bin:/usr/bin:/bin
[ -n "${BASH_VERSION-}" ] || exec bash "$0" "$@" # started by sh
set +o posix

zk_options=() zk_named=()
[[ $1 != --config ]] || { zk_options=("${@:1:2}") && shift 2; }
(($# != 3)) || { zk_named=("$1") && shift; }
if [[ $# != 2 || $1 != -n || $2 != +([0-9]) ]]; then
    echo "Usage: $0 [--config <conf-dir>] [<dataDir>] -n <number of snapshots to keep>" >&2
    exit 1
fi
zk_count=$2
set -- "${zk_options[@]}"
# shellcheck disable=SC2034 # zkServer.sh looks for the installation from this path, and returns before its own commands
zk_sourced=$0
. "$(dirname -- "$(readlink -f -- "$0")")/zkServer.sh"

data_dir=$(property "$ZOOCFG" dataDir) log_dir=$(property "$ZOOCFG" dataLogDir)
if [[ -z $data_dir ]]; then
    echo "cannot read dataDir from $ZOOCFG" >&2
    exit 1
fi
if [[ ${#zk_named[@]} != 0 && ! ${zk_named[0]} -ef $data_dir ]]; then
    echo "not the data directory: ${zk_named[0]}; $ZOOCFG names $data_dir" >&2
    exit 1
fi
find_quoll || exit 1
# As in Apache, lost output is no failure.
zk_report=$("$quoll" txnlog purge --keep "$zk_count" -- "$data_dir" ${log_dir:+"$log_dir"})
zk_status=$?
[[ -z $zk_report ]] || echo "$zk_report"
exit $zk_status
