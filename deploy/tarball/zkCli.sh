#!/usr/bin/env bash
# Runs the shell with the Java options of the installation's environment files, as Apache ZooKeeper's script does.
# shellcheck disable=SC1091,SC2154 # zkServer.sh loads those files, and finds quoll

PATH=${PATH:+$PATH:}/usr/local/bin:/usr/bin:/bin
[ -n "${BASH_VERSION-}" ] || exec bash "$0" "$@" # started by sh
set +o posix

zk_options=()
[[ $# -lt 2 || $1 != --config ]] || { zk_options=("${@:1:2}") && shift 2; }
zk_arguments=("$@")
set -- "${zk_options[@]}"
# shellcheck disable=SC2034 # see zkCleanup.sh
zk_sourced=$0
# Standard input and output belong to the shell's commands.
. "$(dirname -- "$(readlink -f -- "$0")")/../bin/zkServer.sh" </dev/null >/dev/null

find_quoll || exit 1
export CLIENT_JVMFLAGS JVMFLAGS
[[ ${0##*/} == zookeeper-shell?(.sh) ]] && zk_name=$0 || zk_name=zkCli.sh
exec -a "$zk_name" "$quoll" "${zk_arguments[@]}"
