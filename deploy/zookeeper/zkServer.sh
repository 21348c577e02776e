#!/usr/bin/env bash
# Controls a Quoll server with the commands, output, exit statuses and files of Apache ZooKeeper's zkServer.sh.
# It may be linked or copied into an Apache installation, so it includes no other file of Quoll.
# Requires Linux's /proc, bash 4.2, mkdir, readlink, rm, sleep, tail and wc; flock and systemctl are optional.
# See docs/migration.md.

PATH=${PATH:+$PATH:}/usr/local/bin:/usr/bin:/bin
[ -n "${BASH_VERSION-}" ] || exec bash "$0" "$@" # started by sh
set +o posix

# ---- the installation and its environment files ----

# Follows the symbolic links to this script until one is inside an Apache installation. Fails if none is.
find_installation() {
    local script=$1 target hops
    for ((hops = 0; hops < 40; hops++)); do
        [[ $script == */* ]] || script=./$script
        ZOOBINDIR=$(CDPATH='' cd -- "${script%/*}/" && pwd)
        for target in zkEnv.sh ../libexec/zkEnv.sh ../conf ../etc/zookeeper; do
            [[ -e $ZOOBINDIR/$target && ! $ZOOBINDIR/$target -ef /etc/zookeeper ]] && return 0
        done
        target=$(readlink -- "$script") || break
        [[ $target == /* ]] && script=$target || script=$ZOOBINDIR/$target
    done
    return 1
}

default_config_directory() {
    local directory
    for directory in "$ZOOBINDIR/../conf" "$ZOOBINDIR/../etc/zookeeper" /etc/zookeeper/conf /etc/zookeeper; do
        [[ -d $directory && ! -d $directory/conf ]] && break
    done
    printf %s "$directory"
}

zk_script=$(readlink -f -- "${BASH_SOURCE[0]}")
zk_config_option=
if [[ $# -gt 1 && $1 == --config ]]; then
    ZOOCFGDIR=$2 zk_config_option=$2
    shift 2
fi
zk_command=${1-} zk_config_argument=${2-} zk_installed=
find_installation "${zk_sourced:-${BASH_SOURCE[0]}}" && zk_installed=yes
# shellcheck disable=SC2034 # for the environment files
ZOOBIN=$ZOOBINDIR ZOOKEEPER_PREFIX=$ZOOBINDIR/..

# The files run outside any function, where `declare` sets global variables. `|| :` suspends their `set -e`, and
# the shell options of each file end with it.
trap '{ set +aefuvxC +o pipefail; } 2>/dev/null' RETURN
trap 'echo "cannot load the environment files of $ZOOCFGDIR: one of them exits the shell" >&2; exit 1' EXIT
zk_env=$ZOOBINDIR/../libexec/zkEnv.sh
[[ -f $zk_env ]] || zk_env=$ZOOBINDIR/zkEnv.sh
# shellcheck disable=SC1090,SC1091,SC2317
if [[ -f $zk_env && ! ($zk_config_option && $zk_env -ef /etc/zookeeper/conf/environment) ]]; then
    # Operators edit Apache's zkEnv.sh, so it is used if it exists. It exits unless it finds a command `java`.
    java() { :; }
    . "$zk_env" || :
    unset -f java
else
    ZOOCFGDIR=${ZOOCFGDIR:-$(default_config_directory)}
    if [[ -f $ZOOCFGDIR/environment ]]; then # Debian's zkEnv.sh, which always names the packaged directory
        zk_directory=$ZOOCFGDIR
        . "$ZOOCFGDIR/environment" || :
        [[ $zk_directory -ef /etc/zookeeper/conf ]] || ZOOCFGDIR=$zk_directory ZOOCFG=$zk_directory/zoo.cfg
    else
        [[ ! -f $ZOOCFGDIR/zookeeper-env.sh ]] || . "$ZOOCFGDIR/zookeeper-env.sh" || :
        [[ ${ZOOCFG-} == /* && -e $ZOOCFG ]] || ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}
        [[ ! -f $ZOOCFGDIR/java.env ]] || . "$ZOOCFGDIR/java.env" || :
    fi
fi
trap - EXIT ERR RETURN
shopt -u failglob nocasematch
unset IFS
PATH=${PATH:+$PATH:}/usr/local/bin:/usr/bin:/bin

if [[ $zk_config_argument == */* ]]; then
    ZOOCFG=$zk_config_argument
elif [[ $zk_config_argument ]]; then
    ZOOCFG=$ZOOCFGDIR/$zk_config_argument
fi

# ---- zoo.cfg ----

# Removes the white space around $REPLY.
trim_reply() {
    REPLY=${REPLY#"${REPLY%%[![:space:]]*}"}
    REPLY=${REPLY%"${REPLY##*[![:space:]]}"}
}

# Resolves the backslash escapes of Java properties in $REPLY.
unescape_reply() {
    local rest=$REPLY escape='^([^\\]*)\\(u[0-9a-fA-F]{4}|.)(.*)$' character
    REPLY=
    while [[ $rest =~ $escape ]]; do
        character=${BASH_REMATCH[2]} rest=${BASH_REMATCH[3]}
        [[ $character != [tnrf] && $character != u???? ]] || LC_ALL=C.UTF-8 printf -v character %b "\\$character"
        REPLY+=${BASH_REMATCH[1]}$character
    done
    REPLY+=$rest
}

# property FILE KEY: prints the last value of KEY in a file of Java properties.
property() {
    local LC_ALL=C text line logical='' REPLY=''
    local pair='^([^=:[:space:]]+)[[:space:]]*[=:]?(.*)$' continued='(^|[^\\])(\\\\)*\\$'
    [[ -f $1 && -r $1 ]] || return 0
    IFS= read -r -d '' -n 1048576 text <"$1"
    text=${text//$'\r\n'/$'\n'}
    while read -r line; do
        line=${line#$'\xef\xbb\xbf'}
        [[ -z $logical && $line == [#!]* ]] && continue
        if [[ $line == *\\ && $line =~ $continued ]]; then
            logical+=${line%?}
            continue
        fi
        logical+=$line
        [[ $logical == "$2"* && $logical =~ $pair && ${BASH_REMATCH[1]} == "$2" ]] && REPLY=${BASH_REMATCH[2]}
        logical=
    done < <(printf '%s\n\n' "${text//$'\r'/$'\n'}")
    unescape_reply
    trim_reply
    printf %s "$REPLY"
}

# Prints the number that the file holds, or fails.
number_in() {
    local REPLY
    [[ -f $1 && -r $1 ]] || return 1
    read -r -n 64 <"$1"
    REPLY=${REPLY#$'\xef\xbb\xbf'}
    trim_reply
    [[ $REPLY =~ ^[0-9]{1,18}$ ]] && echo $((10#$REPLY))
}

# ---- the server's process ----

# status_field PID NAME: sets $REPLY to a field of /proc/PID/status. It reads the file at once, because its lines
# move between two reads.
status_field() {
    local status='' field=$'\n'"$2"$':\t([^\n]*)'
    REPLY=
    IFS= read -r -d '' status <"/proc/$1/status"
    [[ $status =~ $field ]] && REPLY=${BASH_REMATCH[1]}
} 2>/dev/null

# A zombie has exited, unless it still has other threads.
is_running() {
    status_field "$1" State || return 1
    [[ $REPLY != [ZX]* ]] || { status_field "$1" Threads && [[ $REPLY != 1 ]]; }
}

# A container may use the same paths for other files. The root of another user's process cannot be examined.
is_in_container() {
    status_field "$1" NSpid
    [[ $REPLY == *[[:space:]]* || (-d /proc/$1/root/ && ! /proc/$1/root -ef /) ]]
}

# Sets `kind` and `arguments` for a Quoll or Apache server outside containers. Fails for any other process.
read_server_arguments() {
    local word program
    kind='' arguments=()
    {
        IFS= read -r -d '' program || return 1
        case ${program##*/} in
        quoll) IFS= read -r -d '' kind && [[ $kind == server || $kind == up ]] || return 1 ;;
        java) ;;
        *) return 1 ;;
        esac
        while IFS= read -r -d '' word; do
            [[ $word == --check ]] && return 1
            [[ $kind ]] && arguments+=("$word")
            [[ $word == org.apache.zookeeper.server.@(quorum.QuorumPeerMain|ZooKeeperServerMain) ]] && kind=apache
        done
    } <"/proc/$1/cmdline"
    [[ $kind ]] && ! is_in_container "$1"
} 2>/dev/null

# path_for PID PATH: sets $REPLY to the file that PATH means to that process, which may have private mounts.
path_for() {
    if [[ -d /proc/$1/root/ ]]; then
        [[ $2 == /* ]] && REPLY=/proc/$1/root$2 || REPLY=/proc/$1/cwd/$2
    else # another user's process
        [[ $2 == /* ]] && REPLY=$2 || REPLY=
    fi
}

# Whether the process is a server with our zoo.cfg or our data directory. Other servers may run on this host.
is_our_server() {
    local kind arguments argument file
    read_server_arguments "$1" || return 1
    # zoo.cfg is checked first: dataDir may be relative, or edited since the start.
    if ((${#arguments[@]} == 1)); then
        path_for "$1" "${arguments[0]}"
        [[ $REPLY -ef $ZOOCFG || ($ZOOCFG == /* && ! -e $ZOOCFG && ${arguments[0]} == "$ZOOCFG") ]] && return 0
    fi
    for file in "/proc/$1/fd/"*; do
        [[ $data_dir && $file -ef $data_dir/quoll.lock ]] && return 0
    done
    # A Quoll server that has locked another directory overrides its zoo.cfg with --data.
    [[ $(readlink "/proc/$1/fd/"? "/proc/$1/fd/"??) == */quoll.lock?($'\n'*) ]] && return 1
    for argument in "${arguments[@]}"; do
        path_for "$1" "$argument"
        file=$REPLY
        [[ $file -ef $data_dir ]] && return 0
        argument=$(property "$file" dataDir)
        [[ $argument ]] && path_for "$1" "$argument" && [[ $REPLY -ef $data_dir ]] && return 0
    done
    return 1
}

# Whether the pid file is current. After a reboot, it may name another server of this host.
is_recorded_server() {
    local kind arguments variable
    is_our_server "$1" && return 0
    read_server_arguments "$1" || return 1
    while IFS= read -r -d '' variable; do
        [[ $variable == ZOOPIDFILE=* ]] && path_for "$1" "${variable#*=}" && [[ $REPLY -ef $pid_file ]] && return 0
    done <"/proc/$1/environ"
    # Apache holds no lock, so nothing identifies it once an upgrade has removed its zoo.cfg.
    [[ $kind == apache ]] && ((${#arguments[@]} == 1)) && path_for "$1" "${arguments[0]}" && [[ $REPLY && ! -e $REPLY ]]
} 2>/dev/null

# Prints the pid of the running server. There is no pid file after start-foreground, so all processes are searched.
find_server() {
    local pid
    if pid=$(number_in "$pid_file") && is_recorded_server "$pid"; then
        echo "$pid"
        return 0
    fi
    # systemd runs ExecStop also after its own server has exited. Any other server then belongs to another unit.
    [[ $zk_command == stop && $SERVICE_RESULT && $EXIT_CODE ]] && return 1
    for pid in /proc/[0-9]*; do
        is_our_server "${pid#/proc/}" && echo "${pid#/proc/}" && return 0
    done
    return 1
}

# ---- start and stop ----

START_WAIT_SECONDS=20 STOP_WAIT_SECONDS=60

# Makes simultaneous commands take turns. Without the lock, a second server fails but may remove the first's pid file.
lock_configuration() {
    [[ -f $ZOOCFG && -r $ZOOCFG ]] && exec 9<"$ZOOCFG" && flock -w $((START_WAIT_SECONDS + 5)) 9 2>/dev/null
}

find_quoll() {
    for quoll in "$ZOOBINDIR/quoll" "${zk_script%/*}/quoll" "${zk_script%/share/quoll/bin/*}/bin/quoll" "$(type -P quoll)"; do
        [[ -f $quoll && -x $quoll ]] && return 0
    done
    echo "cannot find the program quoll: install it in PATH or in $ZOOBINDIR" >&2
    return 1
}

# The options stay off the command line, because they hold passwords.
export_java_options() {
    export QUOLL_JAVA_OPTIONS="${ZOO_DATADIR_AUTOCREATE_DISABLE:+-Dzookeeper.datadir.autocreate=false} \
$SERVER_JVMFLAGS $JVMFLAGS $QUOLL_JAVA_OPTIONS"
    [[ -z $JMXPORT || ${JMXDISABLE:-false} != false ]] ||
        echo "ignoring JMXPORT: Quoll has no JMX; use the mntr command or Prometheus metrics" >&2
}

require_data_directories() {
    local log_dir
    [[ $ZOO_DATADIR_AUTOCREATE_DISABLE ]] || return 0
    log_dir=$(property "$ZOOCFG" dataLogDir)
    if [[ ! -d $data_dir/version-2 ]]; then
        echo "ZooKeeper data directory is missing at $data_dir fix the path or run initialize"
    elif [[ $log_dir && ! -d $log_dir/version-2 ]]; then
        echo "ZooKeeper txnlog directory is missing at $log_dir fix the path or run initialize"
    else
        return 0
    fi
    exit 1
}

# fail OUTCOME [REASON]
fail() {
    echo "$1"
    [[ -z $2 ]] || echo "$2" >&2
    exit 1
}

# Prints the log since this start. Apache's script empties the file, but Quoll has no other log.
new_log() {
    tail -c "+$((old_log_bytes + 1))" <"$out_file"
}

# The server prints "is running" once it has loaded its data and opened its client ports. The election port follows,
# with retries. Without a line about that port, the server must stay up for a second. No quorum is needed.
await_start() {
    local polls log quiet_polls=0
    for ((polls = 0; polls < START_WAIT_SECONDS * 10; polls++)); do
        is_running "$1" || return 1
        log=$(new_log)
        if [[ $log == *' is running:'* ]]; then
            [[ $log == *'election port: listening'* ]] && return 0
            [[ $log != *'cannot listen on the election port'* ]] && ((++quiet_polls > 10)) && return 0
        fi
        sleep 0.1
    done
    echo "the server is still starting after $START_WAIT_SECONDS s: see $out_file" >&2
}

start() {
    local pid old_log_bytes=0
    require_data_directories
    printf 'Starting zookeeper ... '
    pid=$(find_server) && fail "already running as process $pid."
    find_quoll || fail "FAILED TO START"
    if [[ -z $data_dir ]]; then
        "$quoll" server --check "$ZOOCFG" >/dev/null
        fail "FAILED TO START" "cannot read dataDir from $ZOOCFG"
    fi
    export_java_options
    mkdir -p -- "$data_dir"
    { mkdir -p -- "${out_file%/*}" && : >>"$out_file"; } ||
        fail "FAILED TO START" "cannot write $out_file: set ZOO_LOG_DIR to a writable directory"
    [[ ! -f $out_file ]] || old_log_bytes=$(wc -c <"$out_file")
    [[ $pid_file != ?*/* ]] || mkdir -p -- "${pid_file%/*}"
    : >>"$pid_file" || fail "FAILED TO WRITE PID"

    set -m # a process group of its own, which the terminal's Ctrl-C does not reach
    ZOOPIDFILE=$pid_file "$quoll" server "$ZOOCFG" >>"$out_file" 2>&1 </dev/null 9<&- &
    pid=$!
    set +m
    disown
    if ! printf %s "$pid" >"$pid_file"; then
        kill "$pid"
        fail "FAILED TO WRITE PID"
    fi
    if ! await_start "$pid"; then
        [[ $(number_in "$pid_file") != "$pid" ]] || rm -f -- "$pid_file"
        fail "FAILED TO START" "the server has exited; $out_file says:"$'\n'"$(new_log)"
    fi
    echo STARTED
}

start_foreground() {
    require_data_directories
    find_quoll || exit 1
    export_java_options
    [[ -z $data_dir ]] || mkdir -p -- "$data_dir"
    [[ $ZOO_NOEXEC ]] || exec "$quoll" server "$ZOOCFG"
    "$quoll" server "$ZOOCFG"
}

# As in Apache, the command includes the Java options and any passwords in them.
print_command() {
    find_quoll || exit 1
    export_java_options
    printf 'QUOLL_JAVA_OPTIONS=%q %q server %q >> %q 2>&1 < /dev/null\n' "$QUOLL_JAVA_OPTIONS" "$quoll" "$ZOOCFG" "$out_file"
}

# Fails unless the absence of a server is certain.
report_no_server() {
    local pid
    [[ -r $ZOOCFG || (! -e $ZOOCFG && (-x ${ZOOCFG%/*} || ! -e ${ZOOCFG%/*})) ]] ||
        fail "FAILED TO STOP" "cannot read $ZOOCFG: run this as the server's user"
    [[ -x ${pid_file%/*}/ || ! -d ${pid_file%/*}/ ]] ||
        fail "FAILED TO STOP" "cannot look for $pid_file: run this as the server's user"
    if [[ ! -e $pid_file ]]; then
        echo "no zookeeper to stop (could not find file $pid_file)"
        return
    fi
    [[ -r $pid_file ]] || fail "FAILED TO STOP" "cannot read $pid_file: run this as the server's user"
    if pid=$(number_in "$pid_file") && [[ ! -e /proc/$pid/stat && $(LC_ALL=C kill -0 "$pid" 2>&1) == *permitted* ]]; then
        fail "FAILED TO STOP" "cannot inspect process $pid of $pid_file: run this as the server's user"
    fi
    echo "removing stale pid file $pid_file: it names no running server of this configuration" >&2
    rm -f -- "$pid_file"
    echo STOPPED
}

# Prints some settings of the systemd service that runs this script, or nothing if they cannot be read.
unit_settings() {
    local unit=$'(^|\n)(0:|[0-9]+:name=systemd):[^\n]*/([^/\n]+\\.service)' cgroups scope=--system
    cgroups=$(</proc/self/cgroup)
    [[ $cgroups != */user@* ]] || scope=--user
    [[ $cgroups =~ $unit ]] && systemctl "$scope" show -p PIDFile -p RemainAfterExit -p ExitType -p Restart -- "${BASH_REMATCH[3]}"
} 2>/dev/null

# Sets `signal` for "ExecReload=zkServer.sh restart". Without a pid file, systemd does not learn of the new server, and
# stops the unit. Restart=on-failure then revives it only after an unclean exit, which Apache's always is.
choose_reload_signal() {
    case ${PIDFILE:+PIDFile=/}$(unit_settings) in
    *PIDFile=/* | *RemainAfterExit=yes* | *ExitType=cgroup* | *Restart=always* | *Restart=on-success*) ;;
    *Restart=no* | *Restart=on-watchdog*)
        fail "FAILED TO STOP" "a reload would leave the unit stopped: use systemctl restart, or add PIDFile=$pid_file to the unit"
        ;;
    *)
        echo "killing the server, so that systemd restarts it: for a graceful reload, add PIDFile=$pid_file to the unit" >&2
        signal=KILL
        ;;
    esac
}

stop() {
    local pid polls signal=TERM
    printf 'Stopping zookeeper ... '
    if ! pid=$(find_server); then
        report_no_server
        return
    fi
    [[ $zk_command != restart || $pid != "$MAINPID" ]] || choose_reload_signal
    if ! kill -s "$signal" "$pid" 2>/dev/null && is_running "$pid"; then
        fail "FAILED TO STOP" "cannot signal process $pid: run this as the server's user"
    fi
    kill -CONT "$pid" 2>/dev/null
    for ((polls = 0; polls < STOP_WAIT_SECONDS * 20; polls++)); do
        is_running "$pid" || break
        sleep 0.05
    done
    is_running "$pid" &&
        fail "FAILED TO STOP" "process $pid still runs $STOP_WAIT_SECONDS s after SIG$signal: check its disk, or use kill -9"
    rm -f -- "$pid_file"
    echo STOPPED
    [[ $signal == TERM ]] || exit 0 # systemd starts the next server, and would first stop one that `restart` started
}

# ---- status and version ----

# Sets `address` and `port` from this server's line in the membership, "server.1=HOST:2888:3888;[ADDRESS:]PORT".
find_member_port() {
    local id line REPLY
    if ! id=$(number_in "$data_dir/myid"); then
        echo "myid could not be determined, will not able to locate clientPort in the server configs."
        return
    fi
    line=$(property "$ZOOCFG" "server.$id")
    if [[ $line != *\;* ]]; then
        echo "Client port not found in static config file. Looking in dynamic config file."
        line=$(property "$(property "$ZOOCFG" dynamicConfigFile)" "server.$id")
    fi
    if [[ $line != *\;* ]]; then
        echo "Client port not found in the server configs"
        return
    fi
    REPLY=${line#*;}
    [[ $REPLY != *\;* ]] || secure_endpoint=${REPLY#*;} # Apache 3.10 adds the TLS port
    REPLY=${REPLY%%;*}
    trim_reply
    take_endpoint "$REPLY"
}

take_endpoint() {
    port=${1##*:}
    [[ $1 != *:* ]] || address=${1%:*}
    address=${address//[][]/}
}

find_client_port() {
    local secure_endpoint=
    address=$(property "$ZOOCFG" clientPortAddress) port=$(property "$ZOOCFG" clientPort) secure=false
    [[ $port != *[!0-9]* ]] || echo "invalid clientPort in $ZOOCFG: expected a number, without quotes or a comment" >&2
    [[ $port =~ ^0*[1-9][0-9]*$ ]] || { port= && find_member_port; }
    if [[ -z $port ]]; then
        echo "Client port not found. Looking for secureClientPort in the static config."
        address=$(property "$ZOOCFG" secureClientPortAddress) port=$(property "$ZOOCFG" secureClientPort) secure=true
        [[ $port ]] || take_endpoint "$secure_endpoint"
    fi
    [[ $port ]] || fail "Unable to find either secure or unsecure client port in any configs. Terminating."
    address=${address:-localhost}
    address=${address//[][]/}
}

# Opens file descriptor 3. A minimal system may have no /etc/hosts that resolves localhost.
connect() {
    [[ $address == localhost ]] && exec 3<>"/dev/tcp/127.0.0.1/$port" && return 0
    exec 3<>"/dev/tcp/$address/$port"
}

# Sends srvr. The query is a process of its own, because bash has no timeout for connecting.
plaintext_mode() {
    local response pattern=$'\nMode: ([a-z-]+)'
    exec 4< <(connect && printf srvr >&3 && IFS= read -r -d '' -n 4096 -t 5 -u 3 response
        printf %s "$response")
    IFS= read -r -d '' -t 6 -u 4 response || (($? < 128)) || kill $!
    [[ $response != *"not currently serving"* ]] || echo waiting
    [[ $response =~ $pattern ]] && echo "${BASH_REMATCH[1]}"
} 2>/dev/null

# Under the name zkCli.sh, quoll takes its key stores from the Java options.
tls_mode() {
    local endpoint=$address:$port report pattern='^[^}]*"role": *"(leader|follower|observer|standalone|read-only)"'
    [[ $address != *:* ]] || endpoint=[$address]:$port
    find_quoll || return 1
    report=$(CLIENT_JVMFLAGS=$CLIENT_JVMFLAGS JVMFLAGS="$SERVER_JVMFLAGS $JVMFLAGS -Dzookeeper.client.secure=true" \
        exec -a zkCli.sh "$quoll" -r -timeout 2000 -server "$endpoint" status --output json </dev/null)
    [[ ${report#*\""$endpoint"\"} =~ $pattern ]] && echo "${BASH_REMATCH[1]}"
}

status() {
    local address port secure mode cause=''
    require_data_directories
    [[ -r $ZOOCFG ]] || echo "cannot read $ZOOCFG: name the file after the command, or its directory with --config" >&2
    find_client_port
    echo "Client port found: $port. Client address: $address. Client SSL: $secure."
    if [[ $secure == false ]]; then
        mode=$(plaintext_mode)
    elif ! mode=$(tls_mode); then
        echo "Note: We used secureClientPort ($port) to establish connection, but we failed."
        echo "  Set -Dzookeeper.ssl.trustStore.location and .password in CLIENT_JVMFLAGS, and the same for keyStore."
    fi
    if [[ $mode == waiting ]]; then
        mode='' cause="The server runs, but is not serving: it has not joined a quorum. Its log has the reason."
        cause+=" A new ensemble waits until all of its voters have started."
    fi
    [[ $mode ]] || fail "Error contacting service. It is probably not running." "$cause"
    echo "Mode: $mode"
}

# The version is the one that the server reports in srvr.
version() {
    local words
    find_quoll && read -r -a words < <("$quoll" --version) || exit 1
    echo "Apache ZooKeeper, version 3.9.5-quoll-${words[1]}"
}

# ---- main ----

trap : PIPE # a command continues if its output has no reader. Unlike an ignored signal, a trap is not inherited
[[ -z ${zk_sourced-} ]] || return 0 # zkCleanup.sh and zkCli.sh need only the configuration and the functions
echo "Using config: $ZOOCFG" >&2
data_dir=$(property "$ZOOCFG" dataDir)
pid_file=${ZOOPIDFILE:-$data_dir/zookeeper_server.pid}
if [[ -z $ZOO_LOG_DIR ]]; then
    [[ $zk_installed ]] && ZOO_LOG_DIR=$ZOOBINDIR/../logs || ZOO_LOG_DIR=$ZOOCFGDIR/../logs
    [[ $zk_installed || -d $ZOO_LOG_DIR ]] || ZOO_LOG_DIR=$data_dir
fi
out_file=$ZOO_LOG_DIR/zookeeper-$USER-server-$HOSTNAME.out

[[ $zk_command != @(start|stop|restart) ]] || lock_configuration
case $zk_command in
start | stop | status | version) "$zk_command" ;;
start-foreground) start_foreground || exit ;;
print-cmd) print_command || exit ;;
restart)
    stop
    start
    ;;
*) echo "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd}" >&2 ;;
esac || exit 0 # a command exits if it fails, so this status is only that of its last echo
