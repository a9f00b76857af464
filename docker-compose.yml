# Three nodes, a load balancer in front of them, and a Redis that other services can read.
#
#   for name in JWT_SECRET CLUSTER_SECRET REDIS_PASSWORD DEPLOY_SECRET; do echo "$name=$(openssl rand -hex 32)"; done |
#     install -m 600 /dev/stdin .env
#   docker compose up --detach --wait
#   export $(grep ^DEPLOY_SECRET= .env)
#   serverv2 deploy examples/words --url http://127.0.0.1:8102
#
# The last line deploys a game, which is then at http://127.0.0.1:8102/play/. Name the directory of your own instead.
#
# Players connect to port 8102. To store players in PostgreSQL, add `--profile database`, and set POSTGRES_PASSWORD=…
# and DATABASE_URL=postgres://postgres:…@postgres/postgres?sslmode=disable in .env.
#
# To let players register by email, set SMTP_HOST, EMAIL_FROM and the other email settings below in .env.
#
# For a dashboard and alerts, add `--profile watch`, and set GRAFANA_PASSWORD=… in .env. Grafana is then at
# http://127.0.0.1:3000 (user admin), and Prometheus at http://127.0.0.1:9090. See docs/monitoring.md.
#
# The cluster tolerates the loss of any one node. `docker compose up --detach --build` is not a rolling upgrade. After a
# change, restart one service at a time (`up --detach --no-deps game1`), and wait until it is healthy.

x-node: &node
  image: ${SERVERV2_IMAGE:-serverv2:local}
  build: .
  restart: unless-stopped
  # Must exceed the time that a drain can take (DRAIN_NOTICE + DRAIN_PERIOD + 10 s).
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node derives its bounds from these limits (docs/deploy.md#resource-limits).
  mem_limit: ${NODE_MEMORY:-2g}
  cpus: ${NODE_CPUS:-2}
  pids_limit: 512
  ulimits:
    nofile: ${NODE_FILES:-65536}
  logging: &logging
    options: { max-size: 20m, max-file: "5" }
  networks: [cluster]

x-settings: &settings
  PEERS: 1=game1:18102,2=game2:18102,3=game3:18102
  JWT_SECRET: ${JWT_SECRET:?set it in .env, to 32 random characters or more}
  # Set only while JWT_SECRET is being rotated.
  JWT_SECRET_PREVIOUS: ${JWT_SECRET_PREVIOUS:-}
  CLUSTER_SECRET: ${CLUSTER_SECRET:?set it in .env, to 16 random characters or more}
  # Lets `serverv2 deploy` add and update games. The nodes keep them in their volumes.
  DEPLOY_SECRET: ${DEPLOY_SECRET:-}
  # Set only while DEPLOY_SECRET is being rotated.
  DEPLOY_SECRET_PREVIOUS: ${DEPLOY_SECRET_PREVIOUS:-}
  PLAY_PAGE: ${PLAY_PAGE:-true}
  REDIS_URL: redis://:${REDIS_PASSWORD:?set it in .env, to letters and digits}@redis:6379
  DATABASE_URL: ${DATABASE_URL:-}
  # Port for the load balancer's agent checks, which report a node's spare capacity.
  AGENT_BIND: 0.0.0.0:9102
  # Trust forwarded client addresses only from the load balancer.
  TRUST_PROXY: &balancer ${CLUSTER_NETWORK:-10.81.2}.2
  CLIENT_IP_HEADER: X-Forwarded-For
  CORS_ORIGIN: ${CORS_ORIGIN:-}
  EMAIL_FROM: ${EMAIL_FROM:-}
  EMAIL_FROM_NAME: ${EMAIL_FROM_NAME:-}
  SMTP_HOST: ${SMTP_HOST:-}
  SMTP_PORT: ${SMTP_PORT:-}
  SMTP_USER: ${SMTP_USER:-}
  SMTP_PASS: ${SMTP_PASS:-}

services:
  game1:
    <<: *node
    environment: { <<: *settings, NODE_ID: "1", CLUSTER_INSTANCE_ID: game1, CLUSTER_INSTANCE_HOST: game1 }
    volumes: ["game1:/data"]
  game2:
    <<: *node
    environment: { <<: *settings, NODE_ID: "2", CLUSTER_INSTANCE_ID: game2, CLUSTER_INSTANCE_HOST: game2 }
    volumes: ["game2:/data"]
  game3:
    <<: *node
    environment: { <<: *settings, NODE_ID: "3", CLUSTER_INSTANCE_ID: game3, CLUSTER_INSTANCE_HOST: game3 }
    volumes: ["game3:/data"]

  balancer:
    image: ${HAPROXY_IMAGE:-haproxy:2.8-bookworm}
    restart: unless-stopped
    volumes: ["./docs/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    ports: ["${PORT:-8102}:8080"]
    mem_limit: 512m
    ulimits:
      nofile: ${BALANCER_FILES:-100000}
    logging: *logging
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080"]
      interval: 5s
      timeout: 2s
    networks:
      cluster: { ipv4_address: *balancer }

  # The nodes do not wait for Redis, and lose no data if it fails.
  redis:
    image: ${REDIS_IMAGE:-redis:7-bookworm}
    # Eviction would silently drop keys of the mirror.
    command: ["redis-server", "--requirepass", "${REDIS_PASSWORD}", "--maxmemory", "256mb", "--maxmemory-policy", "noeviction", "--dir", "/data"]
    restart: unless-stopped
    mem_limit: 512m
    logging: *logging
    environment:
      REDISCLI_AUTH: ${REDIS_PASSWORD}
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 5s
      timeout: 2s
    volumes: ["redis:/data"]
    networks: [cluster]

  postgres:
    profiles: [database]
    image: ${POSTGRES_IMAGE:-postgres:17-bookworm}
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-}
      # Matches the volume's mount point. Images from version 18 on use a different default.
      PGDATA: /var/lib/postgresql/data
    restart: unless-stopped
    mem_limit: 1g
    shm_size: 128m
    logging: *logging
    healthcheck:
      test: ["CMD-SHELL", "pg_isready --username postgres"]
      interval: 5s
      timeout: 2s
    volumes: ["postgres:/var/lib/postgresql/data"]
    networks: [cluster]

  # Prometheus has no authentication: anyone who can reach it can read all metrics.
  prometheus:
    profiles: [watch]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus", "--storage.tsdb.retention.time=30d"]
    restart: unless-stopped
    mem_limit: 1g
    logging: *logging
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9090/-/ready"]
      interval: 5s
      timeout: 2s
    ports: ["${WATCH_BIND:-127.0.0.1}:${PROMETHEUS_PORT:-9090}:9090"]
    volumes: ["./docs/watch:/etc/prometheus:ro", "prometheus:/prometheus"]
    networks: [cluster]

  grafana:
    profiles: [watch]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    # Refuse to start without a password, because Grafana would use its well-known default.
    entrypoint: ["sh", "-c", "[ -n \"$$GF_SECURITY_ADMIN_PASSWORD\" ] || { echo 'set GRAFANA_PASSWORD in .env' >&2; exit 1; }; exec /run.sh"]
    environment:
      # Applies only at the first start. Afterwards, change the password in Grafana.
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/provisioning/dashboards/serverv2.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    restart: unless-stopped
    mem_limit: 512m
    logging: *logging
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:3000/api/health"]
      interval: 5s
      timeout: 2s
      # Grafana creates its database at the first start.
      start_period: 60s
    ports: ["${WATCH_BIND:-127.0.0.1}:${GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./docs/watch/datasources:/etc/grafana/provisioning/datasources:ro
      - ./docs/watch/dashboards:/etc/grafana/provisioning/dashboards:ro
      - grafana:/var/lib/grafana
    networks: [cluster]

networks:
  cluster:
    ipam:
      config:
        # If this subnet is in use on the host, set CLUSTER_NETWORK in .env to the first three octets of another. All
        # services except the load balancer get addresses in the upper half.
        - { subnet: "${CLUSTER_NETWORK:-10.81.2}.0/24", ip_range: "${CLUSTER_NETWORK:-10.81.2}.128/25" }

volumes:
  game1:
  game2:
  game3:
  redis:
  postgres:
  prometheus:
  grafana:
