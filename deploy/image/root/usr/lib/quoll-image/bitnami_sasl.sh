# shellcheck shell=bash disable=SC2034,SC2154 # the files of this directory share their variables
# The SASL variables of the Bitnami image: the JAAS file, and the ACLs of a new ensemble.

jaas= # the generated text

# jaas_option NAME VALUE
jaas_option() {
    local text
    jaas+=$'\n    '
    for text in "$1" "$2"; do
        text=${text//\\/\\\\}
        text=${text//\"/\\\"}
        text=${text//$'\n'/\\n}
        jaas+="\"${text//$'\r'/\\r}\"="
    done
    jaas=${jaas%=}
}

jaas_section() {
    jaas+=$'\n'"$1 {"$'\n    org.apache.zookeeper.server.auth.DigestLoginModule required'
}

# jaas_login SECTION PREFIX, for the variables PREFIX_USER and PREFIX_PASSWORD.
jaas_login() {
    jaas_section "$1"
    jaas_option username "${given[$2_USER]}"
    jaas_option password "${given[$2_PASSWORD]-}"
    jaas+=$';\n};'
}

# jaas_accounts SECTION PREFIX, for the lists PREFIX_USERS and PREFIX_PASSWORDS.
jaas_accounts() {
    local words users i
    split "${given[$2_USERS]-}" ',;'
    users=("${words[@]}")
    split "${given[$2_PASSWORDS]-}" ',;'
    ((${#users[@]} == ${#words[@]})) ||
        die "invalid $2_PASSWORDS: expected one password for each user in $2_USERS." \
            "Commas, semicolons and spaces separate them"
    jaas_section "$1"
    for i in "${!users[@]}"; do
        jaas_option "user_${users[i]}" "${words[i]}"
    done
    jaas+=$';\n};'
}

bitnami_configure_sasl() {
    local name
    if is_on ZOO_ENABLE_AUTH; then
        put authProvider.1 org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        jaas_accounts Server ZOO_SERVER
        [[ -z ${given[ZOO_CLIENT_USER]-} ]] || jaas_login Client ZOO_CLIENT
    elif ! is_on ALLOW_ANONYMOUS_LOGIN yes; then
        die "contradictory variables: ALLOW_ANONYMOUS_LOGIN forbids anonymous clients, but ZOO_ENABLE_AUTH is not yes"
    elif [[ ${given[ZOO_SERVER_USERS]-} ]]; then
        warn "ignoring variable ZOO_SERVER_USERS: ZOO_ENABLE_AUTH is not yes"
    fi
    if is_on ZOO_ENABLE_QUORUM_AUTH; then
        for name in ZOO_QUORUM_LEARNER_{USER,PASSWORD} ZOO_QUORUM_SERVER_USERS; do
            require "$name" ZOO_ENABLE_QUORUM_AUTH
        done
        for name in enableSasl learnerRequireSasl serverRequireSasl; do
            put "quorum.auth.$name" true
        done
        jaas_login QuorumLearner ZOO_QUORUM_LEARNER
        jaas_accounts QuorumServer ZOO_QUORUM_SERVER
    fi
}

# Runs in the background until the ensemble serves. With ACL version 0, it never replaces an ACL that someone has set.
restrict_root_acl() {
    local path words acl='' name output attempts=0
    local server=${setting[clientPortAddress]:-localhost}:${setting[clientPort]:-${given[ZOO_PORT_NUMBER]-2181}}
    if is_tls_only; then
        server=localhost:${setting[secureClientPort]}
        export_client_tls_options
    fi
    split "${given[ZOO_SERVER_USERS]-}" ',;'
    for name in "${words[@]}"; do
        acl+=${acl:+,}sasl:$name:cdrwa
    done
    if [[ -z ${given[ZOO_CLIENT_USER]-} ]]; then # the server may require SASL
        name=${words[0]}
        split "${given[ZOO_SERVER_PASSWORDS]-}" ',;'
        export QUOLL_AUTH=sasl:$name:${words[0]-}
    fi
    for path in / /zookeeper /zookeeper/quota; do
        until output=$("${as_user[@]}" zkCli.sh -server "$server" setAcl -v 0 "$path" "$acl" 2>&1 </dev/null) ||
            [[ $output == *@(version No is not valid|Insufficient permission|Authentication is not valid)* ]]; do
            kill -0 $$ 2>/dev/null || return 0
            ((++attempts != 10)) ||
                warn "the ACL of $path is not restricted yet: check the quorum, ZOO_CLIENT_USER and ZOO_CLIENT_PASSWORD"
            sleep 1
        done
    done
    rm -f -- "$1"
    info "the first start has restricted /, /zookeeper and /zookeeper/quota to ZOO_SERVER_USERS"
}

bitnami_start_sasl() {
    local file=${config%/*}/zoo_jaas.conf pending=$data_dir/quoll.acl-pending
    if [[ $jaas ]]; then
        ! is_mounted_config "$file" || file=$file.generated
        write_private "$file" "// $GENERATED$jaas" || die_on_file "cannot write $file: mount a tmpfs on ${file%/*}"
    elif is_generated "$config" || ! is_generated "$file"; then
        return 0 # otherwise, dynamic reconfiguration has rewritten the generated zoo.cfg
    fi
    JVMFLAGS+=" -Djava.security.auth.login.config=$file"
    is_on ZOO_ENABLE_AUTH && [[ ${given[ZOO_SERVER_USERS]-} ]] || return 0
    # The marker lets the next start finish the job if this one ends before the ensemble has formed.
    [[ $stored_id || $id != 1 ]] || holds_data "$data_dir" || "${as_user[@]}" touch -- "$pending"
    if [[ -e $pending ]]; then
        restrict_root_acl "$pending" &
    fi
}
