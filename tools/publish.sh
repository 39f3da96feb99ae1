#!/bin/sh
# This script uploads files of a release to a registry. The release workflow runs it.
#
#   publish.sh wheels|npm|image FOLDER VERSION
#
# SECRET           the registry's token or password; without it, nothing is published
# CONTAINER_IMAGE  the name of the image, as REGISTRY/OWNER/NAME
# CONTAINER_USER   the user at that registry
set -eu
target=$1 version=$3
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$2"

if [ -z "${SECRET:-}" ]; then
  echo "The target $target is not published, because its secret is not set"
  exit
fi
# A maintainer may have deleted a binary that has failed its trial.
sha256sum --check --ignore-missing --quiet SHA256SUMS
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

case $target in
  wheels)
    TWINE_USERNAME=__token__ TWINE_PASSWORD=$SECRET pipx run twine upload --non-interactive \
      --skip-existing "trilog-$version-py3-none-any.whl" "trilog_server-$version-py3-none-any.whl"
    ;;
  npm)
    registry=$(npm config get registry)
    # npm replaces the variable, so the token is never written to a file.
    echo "${registry#*:}:_authToken=\${SECRET}" >"$work/npmrc"
    for package in trilog-client trilog; do
      [ -z "$(npm view "$package@$version" version 2>/dev/null)" ] || continue
      npm publish --userconfig "$work/npmrc" "./$package-$version.tgz"
    done
    ;;
  image)
    image=${CONTAINER_IMAGE:?set this variable of the repository}:$version
    user=${CONTAINER_USER:?set this variable of the repository}
    install -m 755 "trilog-$version-x86_64-unknown-linux-gnu" "$work/trilog"
    docker build --tag "$image" --file "$root/deploy/Containerfile" "$work"
    docker run --rm "$image" --version
    printf %s "$SECRET" | docker login --username "$user" --password-stdin "${image%%/*}"
    docker push "$image"
    ;;
  *)
    echo "Cannot publish $target: the targets are wheels, npm and image" >&2
    exit 2
    ;;
esac
