# Builds an image of a job with ko, https://ko.build. Copy this file next to the go.mod of your job:
#
#   KO_DOCKER_REPO=ghcr.io/me ko build .
#
# make image does nearly the same without ko and without a base image from elsewhere.
defaultBaseImage: cgr.dev/chainguard/static
defaultPlatforms: [linux/amd64, linux/arm64]
defaultEnv: [CGO_ENABLED=0]
defaultFlags: [-trimpath, "-tags=disable_grpc_modules,lambda.norpc"]
defaultLdflags: [-s]
