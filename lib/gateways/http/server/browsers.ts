/**
 * PURE. This module protects the HTTP API against cross-site requests and DNS rebinding. A page
 * from any site can make an operator's browser send requests to addresses that only that browser
 * can reach. The page cannot control the headers that are checked here, and programs such as curl
 * send none of them except `Host`.
 *
 * `Host` must be an IP address, a name outside the public DNS, or a configured name. A request that
 * changes something must have this server's origin and a JSON body. Requests without any sign of a
 * browser are accepted.
 */

import { TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/text/visible.ts";
import { type HttpRequest, requestError } from "../message.ts";

type Headers = HttpRequest["headers"];

/** The names that no public site can register, because they are local or outside the public DNS. */
const PRIVATE_NAMES = /^([^.]+|.+\.(localhost|internal|local|home\.arpa))$/;
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/;
const JSON_TYPE = /^application\/json *(;|$)/i;

/**
 * Refuses a browser's request for a host name that is not in `names`. Otherwise a site that briefly
 * points its name at this server (DNS rebinding) could read the responses. IP addresses need not be
 * in `names`, because a browser sends an IP address as `Host` only if the URL contains that
 * address.
 */
export function checkHost(headers: Headers, names: ReadonlySet<string>): void {
  const { host } = headers;
  // HTTP/1.0 does not require the header, and browsers do not use that version.
  if (host === undefined) return;
  const name = host.replace(/:\d*$/, "").replace(/\.$/, "").toLowerCase();
  if (name.startsWith("[") || IPV4.test(name) || PRIVATE_NAMES.test(name)) return;
  // A page can fake the user agent, but it cannot omit `Accept-Language`.
  const isProgram = !isBrowser(headers) && headers["accept-language"] === undefined;
  if (isProgram || names.has(name)) return;
  throw refused(`host ${visible(name)} is not listed in --http-names`);
}

/**
 * Refuses a modifying request that a page of another site may have sent through a form, an image or
 * a script. Requests from this server's own pages are accepted.
 */
export function checkChange(method: string, headers: Headers): void {
  if (!isBrowser(headers)) return;
  if (method === "GET") throw refused("this route changes state, so a browser must use POST");
  const { host, origin = "null" } = headers;
  // A proxy may replace `Host`, as nginx does by default. The browser's own verdict still arrives.
  const isSameOrigin = origin === `http://${host}` || origin === `https://${host}` ||
    (origin !== "null" && headers["sec-fetch-site"] === "same-origin");
  if (!isSameOrigin) {
    throw refused(
      "the request comes from a page of another origin, or a proxy has changed its Host header",
    );
  }
  // Pages of other origins can send this type only after a preflight, which is never granted.
  if (JSON_TYPE.test(headers["content-type"] ?? "")) return;
  throw refused("a browser has to send content-type: application/json");
}

/**
 * Returns whether a request comes from a browser. Browsers send `Origin` with every method except
 * GET, and `Sec-Fetch-Site` to secure and local addresses. For a GET to any other address, only the
 * user agent identifies a browser. PowerShell is excluded, because its user agent resembles a
 * browser's.
 */
function isBrowser(headers: Headers): boolean {
  const agent = headers["user-agent"] ?? "";
  return headers.origin !== undefined || headers["sec-fetch-site"] !== undefined ||
    (agent.startsWith("Mozilla/") && !agent.includes("PowerShell"));
}

function refused(reason: string): TrilogError {
  return requestError("refused_origin", reason);
}
