// The URL holds what the user has chosen, such as a filter and a page, so that the back button, a
// reload and a shared link all show the same list.

import { redraw } from "../store.js";

/** Decodes a URL segment. A truncated or mistyped segment is returned unchanged. */
function decodeSegment(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function partsOfHash() {
  return /^#?\/?([^?]*)(.*)$/.exec(location.hash).slice(1);
}

export const currentSegments = () => partsOfHash()[0].split("/").map(decodeSegment);
export const currentQuery = () => new URLSearchParams(partsOfHash()[1]);

/** Changes parameters without a new entry in the browser's history. An empty one is removed. */
export function changeQuery(fields) {
  const query = currentQuery();
  for (const [name, value] of Object.entries(fields)) {
    if (value === "") query.delete(name);
    else query.set(name, value);
  }
  history.replaceState(null, "", `#/${partsOfHash()[0]}${query.size > 0 ? `?${query}` : ""}`);
  redraw();
}
