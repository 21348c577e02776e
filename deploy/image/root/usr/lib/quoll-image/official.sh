# shellcheck shell=bash disable=SC2034,SC2154 # the files of this directory share their variables
# The Docker Official Image "zookeeper".

title[official]=official
default_user[official]=1000:1000
default_config[official]=$root/conf/zoo.cfg
default_data_dir[official]=$root/data
volume_paths[official]='/data /datalog'
id_variable[official]=ZOO_MY_ID

official_settings=(
    'ZOO_TICK_TIME tickTime 2000'
    'ZOO_INIT_LIMIT initLimit 5'
    'ZOO_SYNC_LIMIT syncLimit 2'
    'ZOO_MAX_CLIENT_CNXNS maxClientCnxns 60'
    'ZOO_AUTOPURGE_PURGEINTERVAL autopurge.purgeInterval 0'
    'ZOO_AUTOPURGE_SNAPRETAINCOUNT autopurge.snapRetainCount 3'
    'ZOO_4LW_COMMANDS_WHITELIST 4lw.commands.whitelist'
)
official_variables=(ZOO_MY_ID ZOO_SERVERS ZOO_CFG_EXTRA ZOO_STANDALONE_ENABLED ZOO_ADMINSERVER_ENABLED
    ZOO_CONF_DIR ZOO_DATA_DIR ZOO_DATA_LOG_DIR)
official_hints=(ZOO_PORT ZOO_LOG_DIR ZOO_LOG4J_PROP ZOO_DATADIR_AUTOCREATE_DISABLE)

# The image's ENV sets the defaults, which are no choice of the operator's.
official_forget_defaults() {
    local row name value
    for row in "${official_settings[@]}" ZOO_{STANDALONE,ADMINSERVER}_ENABLED' - true' "ZOO_DATA_DIR - $root/data" \
        "ZOO_DATA_LOG_DIR - $root/datalog"; do
        read -r name _ value <<<"$row"
        [[ ${given[$name]-} != "$value" ]] || unset "given[$name]"
    done
}

# The words of the variable are lines of zoo.cfg, so their backslashes are escapes.
official_put_lines() {
    local words i
    split "${given[$1]-}"
    for i in "${!words[@]}"; do
        if [[ ${words[i]} =~ ^[A-Za-z0-9][^=]*= && ! ${words[i]} =~ [^\\](\\\\)*\\$ ]]; then
            lines+=("${words[i]}")
        elif [[ $1 == ZOO_SERVERS || ${words[i]} == *\\ ]]; then
            die "invalid $1: entry $((i + 1)) is not KEY=VALUE, or has quotes before it or a backslash at its end." \
                "Separate entries with spaces"
        else
            warn "ignoring entry $((i + 1)) of $1: it is not KEY=VALUE, or has quotes before it." \
                "A value cannot contain spaces"
        fi
    done
}

official_configure() {
    local port=${given[ZOO_PORT]-2181} data=${given[ZOO_DATA_DIR]-$root/data}
    if [[ ${given[ZOO_DATA_LOG_DIR]-$root/datalog} == "$root/datalog" ]]; then
        put_directories "$data" "$root/datalog"
    else
        put dataDir "$data"
        put dataLogDir "${given[ZOO_DATA_LOG_DIR]}"
    fi
    put_settings "${official_settings[@]}"
    put_switch ZOO_STANDALONE_ENABLED standaloneEnabled true
    put_switch ZOO_ADMINSERVER_ENABLED admin.enableServer true
    [[ ${given[ZOO_SERVERS]-} ]] || put "server.${given[ZOO_MY_ID]-1}" 'localhost:2888:3888;2181'
    official_put_lines ZOO_SERVERS
    official_put_lines ZOO_CFG_EXTRA
    # Compose files for the images of 3.4 have no client port in the list of servers.
    if ! has_line '^(server\.[0-9]+=.*;|clientPort=|secureClientPort=|dynamicConfigFile=)'; then
        put clientPort "$port"
    elif [[ $port != 2181 ]] && ! has_line "[;:=]$port\$"; then
        warn "ignoring variable ZOO_PORT: the client port is the one after the semicolon in ZOO_SERVERS," \
            "by default 2181"
    fi
}

official_before_start() {
    use_log_level ZOO_LOG4J_PROP
    export ZOO_LOG_DIR=${ZOO_LOG_DIR:-$root/logs}
}
