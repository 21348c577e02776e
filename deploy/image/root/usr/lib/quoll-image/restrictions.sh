# shellcheck shell=bash disable=SC2034,SC2154 # the files of this directory share their variables
# Stops a start that could leave the server more open than the image that it replaces.

USE_FAMILY_IMAGE="use Quoll's official, bitnami or confluent image (docs/docker.md)"

# restricts_access KEY=VALUE, for a variable, a key of zoo.cfg or a Java property.
restricts_access() {
    local key=${1%%=*} value=${1#*=}
    key=${key,,} value=${value,,}
    value=${value//[\"\']/}
    case $key in
    *jmx*) return 1 ;;
    *admin*enable* | *enable*admin* | allow_*) [[ $value == @(no|false|0) ]] ;;
    *auth* | *tls* | *ssl* | *secur* | *sasl* | *https* | *address) [[ $value != @(no|false|0|0.0.0.0|) ]] ;;
    *) return 1 ;;
    esac
}

# has_restriction TEXT: whether one of its Java options or settings restricts access.
has_restriction() {
    local words word text=${1//[\"\']/}
    split "${text//=-D/= -D}"
    for word in "${words[@]}"; do
        [[ $word == *=* && $word != -Djava.security.egd=* ]] && restricts_access "$word" && return 0
    done
    return 1
}

# The originals ignore each other's settings too, so only a guessed family makes this an error.
refuse_if_guessed() {
    is_guessed || return 0
    die "access restriction would be ignored: the ${title[$family]} image, chosen by $reason, does not read $1." \
        "Remove the settings that your previous image did not read, or $USE_FAMILY_IMAGE"
}

check_ignored_variables() {
    local name
    for name in "${!given[@]}"; do
        [[ ${readers[$name]-} && ${readers[$name]} != *" $family"* ]] || continue
        if restricts_access "$name=${given[$name]}" || has_restriction "${given[$name]}"; then
            refuse_if_guessed "$name"
        fi
    done
    local options=(EXTRA_ARGS)
    [[ $family != confluent ]] || options=(SERVER_JVMFLAGS JVMFLAGS)
    for name in "${options[@]}"; do
        [[ ${!name-} ]] || continue
        ! has_restriction "${!name}" || refuse_if_guessed "$name"
        warn "ignoring variable $name: the ${title[$family]} image does not read it"
    done
}

check_ignored_files() {
    local file text
    for file in "$root"/{conf,opt/bitnami/zookeeper/conf,opt/zookeeper*/conf}/{zoo.cfg,java.env,zookeeper-env.sh} \
        "${default_config[confluent]}"; do
        [[ -f $file && ! $file -ef $config && ! ${file%/*} -ef $config_dir ]] || continue
        if ! text=$(sed -E '/^\s*[#!]/d; s/^\s*(export\s+)?([[:alnum:]._]+)\s*[=: ]\s*/\2=/' -- "$file") ||
            has_restriction "$text"; then
            refuse_if_guessed "$file"
        fi
    done
}

# The reverse mistake: a leftover that the previous image ignored would switch ACLs off.
check_applied_leftovers() {
    local name
    is_guessed && ((${#named[@]} > 1)) || return 0
    for name in "${!given[@]}"; do
        [[ ${readers[$name]-} == *" $family"* && ${name,,}=${given[$name],,} =~ skip_?acl=(yes|true) ]] || continue
        die "settings of different images: $name would switch ACLs off, and may be a leftover." \
            "Keep only the variables of your previous image, or $USE_FAMILY_IMAGE"
    done
}

# wurstmeister/zookeeper keeps everything below /opt/zookeeper-VERSION.
check_wurstmeister() {
    local home what="mount of wurstmeister/zookeeper not used"
    for home in "$root"/opt/zookeeper-3.4.*; do
        if [[ -f $home/conf/zoo.cfg || -f $home/conf/java.env ]] && [[ ! $home/conf -ef $config_dir ]] &&
            is_generated "$config"; then
            die "$what: $home/conf. Use Quoll's official image and set ZOO_CONF_DIR to that directory," \
                "or remove the mount"
        fi
        [[ -d $home/data && ! $home/data -ef $data_dir ]] || continue
        if ! holds_data "$data_dir" && { holds_data "$home/data" || { is_guessed && ! is_on_volume "$data_dir"; }; }; then
            die "$what: $home/data. Use Quoll's official image and set ZOO_DATA_DIR and ZOO_DATA_LOG_DIR to that" \
                "directory, or remove the mount"
        fi
        warn "$what: $home/data. The data is in $data_dir"
    done
}

check_restrictions() {
    check_wurstmeister
    check_ignored_variables
    check_ignored_files
    check_applied_leftovers
}
