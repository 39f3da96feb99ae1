#!/bin/sh
# This script uploads files of a release to a registry. The release workflow runs it.
#
#   publish.sh pypi-client|pypi-server|npm|image FOLDER VERSION
#
# For PyPI and npm it tries trusted publishing first, if the workflow may request an identity token.
#
# SECRET           the registry's token or password
# CONTAINER_IMAGE  the name of the image, as REGISTRY/OWNER/NAME
# CONTAINER_USER   the user at that registry
set -eu
target=$1 version=$3
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$2"

export SECRET="${SECRET:-}"
identity=${ACTIONS_ID_TOKEN_REQUEST_URL:-}
[ "$target" != image ] || identity=
if [ -z "$SECRET$identity" ]; then
  echo "The target $target is not published, because its secret is not set"
  exit
fi
# A maintainer may have deleted a binary that has failed its trial.
sha256sum --check --ignore-missing --quiet SHA256SUMS
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

require_token() {
  [ -z "$SECRET" ] || return 0
  echo "Cannot publish $target: trusted publishing has failed, and no token is set." \
    "Set up either as CONTRIBUTING.md says" >&2
  exit 1
}

# Without a password, twine uses trusted publishing.
upload_wheel() {
  pipx run --spec twine==7.0.0 twine upload --non-interactive --skip-existing \
    "trilog_${target#pypi-}-$version-py3-none-any.whl"
}

case $target in
  pypi-client | pypi-server)
    if [ -n "$identity" ] && upload_wheel; then exit; fi
    require_token
    export TWINE_USERNAME=__token__ TWINE_PASSWORD="$SECRET"
    upload_wheel
    ;;
  npm)
    registry=$(npm config get registry)
    # npm prefers trusted publishing. It replaces the variable, so no file ever holds the token.
    echo "${registry#*:}:_authToken=\${SECRET}" >"$work/npmrc"
    for package in trilog-client trilog; do
      [ -z "$(npm view "$package@$version" version 2>/dev/null)" ] || continue
      npm publish --userconfig "$work/npmrc" "./$package-$version.tgz" && continue
      # Both a trusted publisher and a token can be limited to staging.
      if ! npm stage publish --userconfig "$work/npmrc" "./$package-$version.tgz"; then
        require_token
        exit 1
      fi
      echo "::warning::$package $version is only staged. Publish it with npm stage approve"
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
    echo "Cannot publish $target: the targets are pypi-client, pypi-server, npm and image" >&2
    exit 2
    ;;
esac
