# An ensemble of three servers. docs/docker.md explains how to build the image.
x-server: &server
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "zkServer.sh", "status"]
    interval: 10s
    timeout: 10s
    retries: 6

x-ensemble: &ensemble
  ZOO_SERVERS: server.1=zk1:2888:3888 server.2=zk2:2888:3888 server.3=zk3:2888:3888
  ZOO_CFG_EXTRA: clientPort=2181
  ZOO_AUTOPURGE_PURGEINTERVAL: 1
  ZOO_4LW_COMMANDS_WHITELIST: srvr,mntr,ruok

services:
  zk1:
    image: quoll:0.10.0-official
    <<: *server
    environment: {<<: *ensemble, ZOO_MY_ID: 1}
    ports: ["127.0.0.1:2181:2181"]
    volumes: ["zk1-data:/data", "zk1-datalog:/datalog"]
  zk2:
    image: quoll:0.10.0-official
    <<: *server
    environment: {<<: *ensemble, ZOO_MY_ID: 2}
    ports: ["127.0.0.1:2182:2181"]
    volumes: ["zk2-data:/data", "zk2-datalog:/datalog"]
  zk3:
    image: quoll:0.10.0-official
    <<: *server
    environment: {<<: *ensemble, ZOO_MY_ID: 3}
    ports: ["127.0.0.1:2183:2181"]
    volumes: ["zk3-data:/data", "zk3-datalog:/datalog"]

volumes: {zk1-data: {}, zk1-datalog: {}, zk2-data: {}, zk2-datalog: {}, zk3-data: {}, zk3-datalog: {}}
