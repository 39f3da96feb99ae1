/** PURE. This module matches the path of a request against the path of a route. */

import { charactersOf, utf8 } from "../../../base/encoding/bytes.ts";
import { unreadableRequestError } from "../message.ts";

/** The end of a route whose last parameter is the whole rest of the path, with any slashes. */
const KEY = "{key}";

export class RoutePath {
  /** The part before `{key}`, or null if the route has no such parameter. */
  private readonly prefix: string | null;
  private readonly segments: readonly string[];

  constructor(readonly route: string) {
    this.prefix = route.endsWith(KEY) ? route.slice(0, -KEY.length) : null;
    this.segments = route.split("/");
  }

  /** `segments` are the parts of `path` between its slashes. */
  matches(path: string, segments: readonly string[]): boolean {
    if (this.prefix !== null) return path.startsWith(this.prefix);
    return this.segments.length === segments.length &&
      this.segments.every((part, at) =>
        part.startsWith("{") ? segments[at] !== "" : part === segments[at]
      );
  }

  /** Returns the values of parameters such as `{topic}` in a path that matches the route. */
  parametersIn(path: string): [string, string | Uint8Array][] {
    if (this.prefix !== null) {
      const rest = path.slice(this.prefix.length);
      // The key may then be a parameter, because clients remove the segments `.` and `..` from a path.
      return rest === "" ? [] : [["key", percentDecoded(rest)]];
    }
    const actual = path.split("/");
    const parameters: [string, string][] = [];
    // Clients escape only the colon and the at sign of a schedule's name. Any other escape is later
    // refused as an invalid name.
    this.segments.forEach((part, at) => {
      if (!part.startsWith("{")) return;
      parameters.push([part.slice(1, -1), actual[at].replace(/%3a|%40/gi, decodeURIComponent)]);
    });
    return parameters;
  }
}

/** Returns bytes rather than text, because a key need not be UTF-8. */
function percentDecoded(text: string): Uint8Array {
  const characters = charactersOf(utf8(text)).replace(/%([0-9a-f]{2})?/gi, (_, digits?: string) => {
    if (digits !== undefined) return String.fromCharCode(parseInt(digits, 16));
    throw unreadableRequestError("its path has an invalid escape; write a percent sign as %25");
  });
  return Uint8Array.from(characters, (character) => character.charCodeAt(0));
}
