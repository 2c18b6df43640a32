# Compiles Weir and builds its image, with no Rust on the host: `docker build --tag weir .`
# The image of a release comes from `scripts/release`, which adds profile-guided optimization and is reproducible.
FROM docker.io/library/rust:1.100-bookworm AS build
# `quick` shortens the build, at the cost of more CPU per request.
ARG BUILD_PROFILE=release
WORKDIR /weir
COPY . .
RUN cargo install --locked --path . --profile "$BUILD_PROFILE" --root /usr/local && rm -rf target
RUN bash scripts/build-image-root /usr/local/bin/weir /image

# Keep this stage equal to deploy/Dockerfile, which explains it.
FROM scratch
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/bin
USER 65532:65532
EXPOSE 8000/tcp 8001/tcp 7946/udp
ENTRYPOINT ["/usr/local/bin/weir"]
CMD ["run"]
