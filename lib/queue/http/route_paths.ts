/** PURE. This module matches the path of a request against the path of a route. */

import { charactersOf, utf8 } from "../../base/encoding/bytes.ts";
import { unreadableRequestError } from "./message.ts";

/** The end of a route whose last parameter is the whole rest of the path, with any slashes. */
const KEY = "{key}";

export function matchesRoute(route: string, path: string): boolean {
  if (route.endsWith(KEY)) return path.startsWith(route.slice(0, -KEY.length));
  const [expected, actual] = [route.split("/"), path.split("/")];
  return expected.length === actual.length &&
    expected.every((part, at) => part.startsWith("{") ? actual[at] !== "" : part === actual[at]);
}

/** Returns the values of parameters such as `{topic}` in a path that matches the route. */
export function parametersInPath(route: string, path: string): [string, string | Uint8Array][] {
  if (route.endsWith(KEY)) {
    const rest = path.slice(route.length - KEY.length);
    // The key may then be a parameter, because clients remove the segments `.` and `..` from a path.
    return rest === "" ? [] : [["key", percentDecoded(rest)]];
  }
  const actual = path.split("/");
  // Valid names need no percent-encoding, so the value is not decoded. An escape is later refused as
  // an invalid name.
  return route.split("/").flatMap((part, at): [string, string][] =>
    part.startsWith("{") ? [[part.slice(1, -1), actual[at]]] : []
  );
}

/** Returns bytes rather than text, because a key need not be UTF-8. */
function percentDecoded(text: string): Uint8Array {
  const characters = charactersOf(utf8(text)).replace(/%([0-9a-f]{2})?/gi, (_, digits?: string) => {
    if (digits !== undefined) return String.fromCharCode(parseInt(digits, 16));
    throw unreadableRequestError("its path has an invalid escape; write a percent sign as %25");
  });
  return Uint8Array.from(characters, (character) => character.charCodeAt(0));
}
