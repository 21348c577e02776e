# shellcheck shell=bash disable=SC2034,SC2154 # the files of this directory share their variables
# Finds out which image, or family, the container was set up for: official, bitnami or confluent.
#
# The file of each family adds its entry to the tables below, and defines FAMILY_configure and three lists:
#   FAMILY_settings   'VARIABLE KEY [DEFAULT]' for each variable that is a line of zoo.cfg
#   FAMILY_variables  its other variables that change what the server does
#   FAMILY_hints      its variables that change little, and that people copy into the compose files of other images

FAMILIES=(official bitnami confluent)
declare -A title=() default_user=() default_config=() default_data_dir=() volume_paths=() id_variable=()

# The family that this image was built for. Empty in the compat image, which infers it.
image_family=
[[ ! -e $root/usr/lib/quoll-image/family ]] || read -r image_family <"$root/usr/lib/quoll-image/family"

is_guessed() {
    [[ -z $image_family && $reason != "the command" ]]
}

# For each known variable, the families that read it; and whether it is only a hint.
declare -A readers=() is_hint=()

index_variables() {
    local f list row name
    for f in "${FAMILIES[@]}"; do
        for list in settings variables hints; do
            name="${f}_${list}[@]"
            for row in "${!name}"; do
                readers[${row%% *}]+=" $f"
                [[ $list != hints ]] || is_hint[$row]=yes
            done
        done
    done
    for name in "${!given[@]}"; do
        [[ $name != ZOO_CFG_?* || ${readers[$name]-} || ${readers[${name%_FILE}]-} ]] || readers[$name]=" bitnami"
        [[ $name != *_FILE || ${readers[$name]-} || -z ${readers[${name%_FILE}]-} ]] || read_secret "${name%_FILE}"
    done
}

given_names() {
    ((${#given[@]} == 0)) || printf '%s\0' "${!given[@]}" | LC_ALL=C sort -z
}

# For each family, the variable or file that points to it. Compose files often keep variables of an earlier image.
declare -A members=() # it lists several servers: any other family would run them standalone
declare -A claimed=() # it changes how clients or other servers reach this one, or where the data is
declare -A named=()   # any of the above, the server ID, or tuning
declare -A seen=()    # any of the above, or a hint
declare -A secured=() # TLS or authentication: ignored only if the volumes point to another family

weigh_variable() {
    local name=$1 value=${given[$1]} f=${readers[$1]-} weight=claimed
    f=${f# }
    [[ $f ]] || return 0
    case $name=$value in
    ZOO_SERVERS=*server.*=*server.*=*) f=official weight=members ;;
    ZOO_SERVERS=*server.*=*) f=official ;;
    ZOO_SERVERS=*[,\;[:space:]]?*) f=bitnami weight=members ;;
    ZOO_SERVERS=*) f=bitnami ;;
    ZOOKEEPER_SERVERS=*\;?*) weight=members ;;
    ZOO_DATA_DIR="$root"/data | ZOO_CONF_DIR="$root"/conf) # the image sets these
        unset "given[$name]"
        return
        ;;
    ZOO_DATA_DIR="$root"/bitnami/zookeeper/data | ZOO_CONF_DIR="$root"/opt/bitnami/*) f=bitnami weight=seen ;;
    ZOOKEEPER_CLIENT_PORT=2181 | ZOOKEEPER_TICK_TIME=2000) weight=seen ;; # the defaults of the other two
    *)
        if [[ $f == 'official bitnami' || ${is_hint[$name]-} ]]; then
            f=${f%% *} weight=seen
        elif [[ $name == *_@(ID|TICK_TIME|LIMIT|CNXNS|AUTOPURGE_*) ]]; then
            weight=named
        fi
        ;;
    esac
    [[ $weight != claimed || ! ${name,,}=$value =~ auth|tls|ssl|secur|sasl ]] || secured[$f]=$name
    add_evidence "$f" $weight "$name"
}

# add_evidence FAMILY TABLE TEXT: enters it into that table and the weaker ones.
add_evidence() {
    case $2 in
    members) members[$1]=$3 ;&
    claimed) claimed[$1]=${members[$1]-$3} ;&
    named) named[$1]=${claimed[$1]-$3} ;&
    seen) seen[$1]=${named[$1]-$3} ;;
    esac
}

# conflict TABLE: stops with the evidence for each family in the table.
conflict() {
    local -n evidence=$1
    local f text=
    for f in "${FAMILIES[@]}"; do
        [[ -z ${evidence[$f]-} ]] || text+="${text:+, but }${evidence[$f]} belongs to the ${title[$f]} image"
    done
    die "settings of different images: $text. Keep only those of the image that you used before"
}

# take_only TABLE [FILTER]: chooses the family of the table, if there is exactly one (that is also in the table FILTER).
take_only() {
    local -n table=$1 filter=${2:-$1}
    local f found=()
    for f in "${!table[@]}"; do
        [[ -z ${filter[$f]-} ]] || found+=("$f")
    done
    ((${#found[@]} == 1)) && family=${found[0]} reason=${table[${found[0]}]}
}

# merge TABLE INTO: adds the families that INTO lacks.
merge() {
    local -n from=$1 into=$2
    local f
    for f in "${!from[@]}"; do
        into["$f"]=${into[$f]-${from[$f]}}
    done
}

# The volumes are on the paths of another image than the variables. A wrong choice would leave the data outside them,
# so only Confluent's client port, which that image requires, settles it.
take_claimed_beside_volumes() {
    [[ ${claimed[confluent]-} && ${given[ZOOKEEPER_CLIENT_PORT]-} ]] || merge mounted claimed
    take_only claimed
}

# choose_family [FAMILY]: sets `family` and `reason`. The argument is the family whose start script was called.
choose_family() {
    local name f path
    local -A stored=() mounted=() configured=()
    if [[ $image_family ]]; then
        family=$image_family reason="the build target"
        [[ ${1:-$family} == "$family" ]] || die "command of another image: use Quoll's $1 image for $0"
        [[ $family != official ]] || official_forget_defaults
        return
    fi
    while IFS= read -r -d '' name; do
        weigh_variable "$name"
    done < <(given_names)
    for f in "${FAMILIES[@]}"; do
        if is_mounted_config "${default_config[$f]}"; then
            configured[$f]="the file ${default_config[$f]}"
            add_evidence "$f" claimed "${configured[$f]}"
        fi
        holds_data "${default_data_dir[$f]}" && stored[$f]="the data in ${default_data_dir[$f]}"
        for path in ${volume_paths[$f]}; do
            is_volume "$root$path" && mounted[$f]="the volume on $path"
        done
    done

    # These two images do not start without a variable, so a volume on their paths alone is a mistake.
    for f in bitnami confluent; do
        [[ ${#named[@]} == 0 || ${seen[$f]-} ]] || unset "mounted[$f]"
    done

    if [[ ${1-} ]]; then
        family=$1 reason="the command"
        ((${#members[@]} == 0)) || [[ ${members[$1]-} ]] || { members[$1]=$reason && conflict members; }
    elif ((${#members[@]} > 0)); then
        take_only configured members || take_only stored members || take_only mounted members ||
            { merge secured members && take_only members; } || conflict members
    elif ((${#claimed[@]} > 0)); then
        take_only configured || take_only stored claimed || take_only stored seen || take_only mounted claimed ||
            take_only mounted named || take_claimed_beside_volumes || conflict claimed
    elif ((${#stored[@]} > 0)); then
        take_only stored || take_only stored named || take_only stored seen || conflict stored
    elif ((${#mounted[@]} > 0)); then
        take_only mounted || take_only mounted named || take_only mounted seen || conflict mounted
    elif ! take_only named; then
        family=official reason="the default"
        for f in confluent official bitnami; do
            [[ -z ${seen[$f]-} ]] || family=$f reason=${seen[$f]}
        done
    fi
}

# Names the variables that have no effect. Values may be secrets.
report_unused_variables() {
    local name
    while IFS= read -r -d '' name; do
        if [[ ${readers[$name]-} == *" $family"* ]]; then
            [[ $name == *PASSWORD* || ${given[$name]} != @(\"*\"|\'*\') ]] ||
                warn "quotes in variable $name: they are part of the value. Remove them"
        elif [[ ${readers[$name]-} ]]; then
            warn "ignoring variable $name: the ${title[$family]} image does not read it"
        elif [[ $name != KAFKA_* || $family == confluent ]]; then
            warn "ignoring unknown variable $name: docs/docker.md lists the supported ones"
        fi
    done < <(given_names)
}

# A configuration file of the operator's replaces the variables, as in the other images.
report_overridden_variables() {
    local name names=
    while IFS= read -r -d '' name; do
        [[ ${readers[$name]-} == *" $family"* && -z ${is_hint[$name]-} ]] || continue
        [[ $name == @("${id_variable[$family]}"|ZOO_CONF_DIR|KAFKA_OPTS|JVMFLAGS) ]] || names+=" $name"
    done < <(given_names)
    [[ -z $names ]] || warn "ignoring variables because $config takes precedence:$names"
}
