#!/bin/sh
# This script starts the browser $TRILOG_CHROMIUM without the pop-ups of its address bar, which cost
# two seconds of processor time in each window. It extends Playwright's list of disabled features,
# because a second flag would replace that list.
for word; do
  shift
  case $word in
    --disable-features=*) word=$word,WebUIOmniboxPopup,WebUIOmniboxAimPopup ;;
  esac
  set -- "$@" "$word"
done
exec "$TRILOG_CHROMIUM" "$@"
