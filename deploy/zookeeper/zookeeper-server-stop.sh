#!/usr/bin/env bash
# Stops every server that zookeeper-server-start.sh has started on this host, be it Quoll's script or Kafka's.
# SIGNAL replaces TERM. Unlike Kafka's script, this one waits for the servers to exit, and leaves containers alone.

PATH=${PATH:+$PATH:}/usr/local/bin:/usr/bin:/bin
[ -n "${BASH_VERSION-}" ] || exec bash "$0" "$@" # started by sh
set +o posix

# has_word FILE PATTERN: whether one of the NUL-terminated words of the file matches.
has_word() {
    local word
    while IFS= read -r -d '' word; do
        # shellcheck disable=SC2053
        [[ $word == $2 ]] && return 0
    done <"$1"
    return 1
} 2>/dev/null

is_server() {
    local program
    IFS= read -r -d '' program <"$1/cmdline" && [[ $1/ns/pid -ef /proc/self/ns/pid ]] || return 1
    case ${program##*/} in
    quoll) has_word "$1/environ" STARTED_BY=zookeeper-server-start.sh ;;
    java) has_word "$1/cmdline" '*.QuorumPeerMain' && has_word "$1/cmdline" '-Dkafka.logs.dir=*' ;;
    *) return 1 ;;
    esac
} 2>/dev/null

# A zombie has exited, unless it still has other threads.
is_running() {
    local status
    IFS= read -r -d '' status <"/proc/$1/status"
    [[ $status && $status != *$'State:\tZ'*$'Threads:\t1\n'* ]]
} 2>/dev/null

pids=()
for process in /proc/[0-9]*; do
    is_server "$process" && pids+=("${process#/proc/}")
done
if ((${#pids[@]} == 0)); then
    echo "No zookeeper server to stop"
    exit 1
fi
kill -s "${SIGNAL:-TERM}" "${pids[@]}" || exit 1
polls=0
for pid in "${pids[@]}"; do
    while is_running "$pid"; do
        if ((++polls > 1200)); then
            echo "process $pid still runs 60 s after the signal: check its disk, or set SIGNAL=KILL" >&2
            exit 1
        fi
        sleep 0.05
    done
done
