# Single services in the style of public compose files and manifests. A pod's command is `entrypoint` here.
# `check` is the health check, `open` the ports that the original listens on, and `sasl` whether it requires SASL.
official:
  default:
    check: nc -z localhost 2181
    open: [2181, 8080]
  two-volumes:
    volumes: ["data:/data", "./empty:/datalog"]
    check: wget -qO- localhost:8080/commands/ruok && zkCleanup.sh -n 3
    open: [2181, 8080]
  leftover-of-confluent:
    environment: {ZOOKEEPER_CLIENT_PORT: 32181}
    check: zkServer.sh status
    open: [2181, 8080]
  elasticjob-with-sasl:
    volumes: ["./conf/jaas:/jaas"]
    environment:
      JVMFLAGS: -Djava.security.auth.login.config=/jaas
      ZOO_CFG_EXTRA: authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider sessionRequireClientSASLAuth=true
    check: zkServer.sh status
    open: [2181, 8080]
    sasl: true
  script-calls-the-entry-point:
    entrypoint: [bash, -ec, "/docker-entrypoint.sh; echo admin.enableServer=false >>$$ZOO_CONF_DIR/zoo.cfg; exec zkServer.sh start-foreground"]
    check: zkServer.sh status
    open: [2181]
  pod-writes-myid:
    hostname: zk-1
    environment: {ZOO_SERVERS: "server.2=localhost:2888:3888;2181", ZOO_STANDALONE_ENABLED: "false"}
    entrypoint: [bash, -ec, "echo $$(($${HOSTNAME##*-} + 1)) >$$ZOO_DATA_DIR/myid; exec /docker-entrypoint.sh zkServer.sh start-foreground"]
    check: zkServer.sh status | grep leader
    open: [2181, 2888, 3888, 8080]
  initialized-by-a-runbook:
    environment: {ZOO_DATADIR_AUTOCREATE_DISABLE: 1}
    command: [bash, -ec, "zkServer-initialize.sh --myid=1; exec zkServer.sh start-foreground"]
    check: zkServer.sh status
    open: [2181, 8080]
  altinity-for-clickhouse:
    hostname: zookeeper-0
    user: "1000"
    volumes: ["./empty:/var/lib/zookeeper"]
    entrypoint:
      - bash
      - -ec
      - |
        ZOO_DATA_DIR=/var/lib/zookeeper/data ZOO_DATA_LOG_DIR=/var/lib/zookeeper/datalog
        printf '%s\n' clientPort=2181 tickTime=2000 initLimit=300 syncLimit=10 maxTimeToWaitForEpoch=2000 \
          maxSessionTimeout=60000000 dataDir=$$ZOO_DATA_DIR dataLogDir=$$ZOO_DATA_LOG_DIR standaloneEnabled=false \
          '4lw.commands.whitelist=*' metricsProvider.httpPort=7000 skipACL=true fastleader.maxNotificationInterval=10000 \
          metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider \
          server.1=$$(hostname -s):2888:3888 group.1=1 weight.1=10 >/conf/zoo.cfg
        echo 'JVMFLAGS="-Xmx4G -Djute.maxbuffer=8388608"' >/conf/java.env
        mkdir -p $$ZOO_DATA_DIR $$ZOO_DATA_LOG_DIR
        chown -R zookeeper $$ZOO_DATA_DIR $$ZOO_DATA_LOG_DIR
        echo 1 >$$ZOO_DATA_DIR/myid
        zkServer.sh start-foreground
    check: exec 3<>/dev/tcp/127.0.0.1/2181; printf mntr >&3; tee <&3 | grep zk_synced_followers && ./bin/zkCli.sh ls /
    open: [2181, 2888, 3888, 7000, 8080]
  wurstmeister-with-the-remedy:
    volumes: ["./conf:/opt/zookeeper-3.4.13/conf", "data:/opt/zookeeper-3.4.13/data"]
    environment:
      ZOO_CONF_DIR: /opt/zookeeper-3.4.13/conf
      ZOOKEEPER_CLIENT_PORT: 2181
      SERVER_JVMFLAGS: -Djava.security.auth.login.config=/opt/zookeeper-3.4.13/conf/jaas -Dzookeeper.sessionRequireClientSASLAuth=true
    check: zkServer.sh status
    open: [2181]
    sasl: true
bitnami:
  anonymous:
    environment: {ALLOW_ANONYMOUS_LOGIN: "yes"}
    check: echo >/dev/tcp/localhost/2181
    open: [2181]
  volume-and-ruok:
    volumes: ["data:/bitnami/zookeeper"]
    environment: {ALLOW_EMPTY_PASSWORD: "yes", ZOO_AUTOPURGE_INTERVAL: 1, ZOO_4LW_COMMANDS_WHITELIST: ruok}
    check: echo ruok | nc -w 5 localhost 2181 | grep imok
    open: [2181]
  root-with-metrics:
    user: root
    volumes: ["./empty:/bitnami"]
    environment: {ALLOW_ANONYMOUS_LOGIN: "yes", ZOO_ENABLE_PROMETHEUS_METRICS: "yes", ZOO_ENABLE_ADMIN_SERVER: "yes"}
    check: curl -sf localhost:8080/commands/ruok && curl -sf localhost:7000/metrics
    open: [2181, 7000, 8080]
  chart:
    user: "1001:1001"
    read_only: true
    tmpfs: ["/tmp:mode=1777"]
    volumes: ["./empty:/bitnami/zookeeper"]
    environment: {ALLOW_ANONYMOUS_LOGIN: "yes", ZOO_SERVERS: "zookeeper-0.headless:2888:3888::1"}
    entrypoint: [bash, -ec, "export ZOO_SERVER_ID=1; exec /entrypoint.sh /run.sh"]
    check: /opt/bitnami/scripts/zookeeper/healthcheck.sh
    open: [2181]
  sasl:
    environment: &accounts
      {ZOO_ENABLE_AUTH: "yes", ZOO_SERVER_USERS: a, ZOO_SERVER_PASSWORDS: b, ZOO_CLIENT_USER: a, ZOO_CLIENT_PASSWORD: b}
    check: zkCli.sh getAcl / | grep sasl
    open: [2181]
    sasl: true
  sasl-and-tls:
    volumes: ["./conf:/certs"]
    environment:
      <<: *accounts
      ZOO_TLS_CLIENT_ENABLE: "true"
      ZOO_TLS_CLIENT_KEYSTORE_FILE: /certs/key
      ZOO_TLS_CLIENT_TRUSTSTORE_FILE: /certs/ca
    check: /opt/bitnami/scripts/zookeeper/healthcheck.sh && test ! -e /bitnami/zookeeper/data/quoll.acl-pending
    open: [3181]
confluent:
  default:
    environment: {ZOOKEEPER_CLIENT_PORT: 2181, ZOOKEEPER_TICK_TIME: 2000}
    check: cub zk-ready localhost:2181 5 && whoami | grep appuser
    open: [2181, 8080]
  other-port:
    environment: {ZOOKEEPER_CLIENT_PORT: 32181, ZOOKEEPER_ADMIN_ENABLE_SERVER: "false", ZOO_MY_ID: 1}
    check: zookeeper-shell localhost:32181 ls /
    open: [32181]
  sasl:
    volumes: ["./conf:/etc/zookeeper/secrets"]
    environment:
      ZOOKEEPER_CLIENT_PORT: 2181
      ZOOKEEPER_AUTH_PROVIDER_SASL: org.apache.zookeeper.server.auth.SASLAuthenticationProvider
      KAFKA_OPTS: -Djava.security.auth.login.config=/etc/zookeeper/secrets/jaas -Dzookeeper.sessionRequireClientSASLAuth=true
    check: echo srvr | nc localhost 2181 | grep Mode
    open: [2181, 8080]
    sasl: true
  chart:
    hostname: cp-0
    volumes: ["data:/var/lib/zookeeper/data", "./empty:/var/lib/zookeeper/log"]
    environment: {ZOOKEEPER_CLIENT_PORT: 2181, ZOOKEEPER_SERVER_ID: cp-0, ZOOKEEPER_SERVERS: "cp-0.headless:2888:3888", KAFKA_HEAP_OPTS: -Xmx512M}
    entrypoint: [bash, -c, "ZOOKEEPER_SERVER_ID=1 ZOOKEEPER_SERVERS=0.0.0.0:$${ZOOKEEPER_SERVERS#*:} /etc/confluent/docker/run"]
    check: nc -z localhost 2181
    open: [2181, 8080]
  own-properties:
    command: [bash, -ec, "printf 'clientPort=2181\\ndataDir=/var/lib/zookeeper/data\\n' >zk.properties; zookeeper-server-start zk.properties"]
    check: nc -z localhost 2181
    open: [2181, 8080]
