# Three nodes at http://127.0.0.1:8000, :8010 and :8020, and a test upstream. Run `scripts/build-image` first, then:
#
#   docker compose --file deploy/compose.yaml up                          # or podman-compose
#   docker compose --file deploy/compose.yaml exec weir-1 weir mode local # revert with: weir mode gossip
#
# The top-level compose.yaml runs the same services, and also builds the image.
name: weir

x-weir: &weir
  image: weir:0.9.0
  # The image is built locally. Without this, Compose would first look for it on Docker Hub.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  # Covers the drain delay (5 s), the drain timeout (10 s) and the counter handoff (9 s).
  stop_grace_period: 24s
  environment:
    WEIR_LISTEN: 0.0.0.0:8000
    WEIR_GOSSIP: 0.0.0.0:7946
    # Resolves to all three nodes.
    WEIR_DNS: weir-peers:7946
    # Unencrypted gossip is acceptable on this private network. Elsewhere, set WEIR_GOSSIP_KEY from `weir keygen`.
    WEIR_INSECURE_GOSSIP: "true"
    WEIR_LIMIT: 5/minute
    WEIR_UPSTREAM: http://echo:9000
  networks:
    default:
      aliases: [weir-peers]
  depends_on: [echo]

services:
  weir-1:
    <<: *weir
    ports: ["127.0.0.1:8000:8000"]
  weir-2:
    <<: *weir
    ports: ["127.0.0.1:8010:8000"]
  weir-3:
    <<: *weir
    ports: ["127.0.0.1:8020:8000"]
  echo:
    image: weir:0.9.0
    pull_policy: never
    read_only: true
    cap_drop: [ALL]
    command: [echo, --listen, "0.0.0.0:9000"]
