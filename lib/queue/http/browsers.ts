/**
 * PURE. What a web page in an operator's browser may do. A page of any site can send requests to
 * addresses that only the browser reaches. It cannot choose the headers that are checked here, and
 * programs such as curl send none of them, except for `Host`.
 *
 * `Host` must be an address, a name outside public DNS or a known one, and a change needs this
 * server's origin and JSON. Requests without any sign of a browser are accepted.
 */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/visible.ts";
import { type HttpRequest, unserved } from "./message.ts";

type Headers = HttpRequest["headers"];

/** Names that no site can make its own: of this machine, or without a place in the public DNS. */
const PRIVATE_NAMES = /^([^.]+|.+\.(localhost|internal|local|home\.arpa))$/;
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/;
const JSON_TYPE = /^application\/json *(;|$)/i;

/**
 * Refuses browsers' requests by a name that is not in `names`. A site whose name leads to this
 * address for a moment (DNS rebinding) would otherwise read the answers as its own. An address needs
 * no entry: a browser sends one only when it is in the URL.
 */
export function checkHost(headers: Headers, names: ReadonlySet<string>): void {
  const { host } = headers;
  // HTTP/1.0 does without the header, and browsers do not speak it.
  if (host === undefined) return;
  const name = host.replace(/:\d*$/, "").replace(/\.$/, "").toLowerCase();
  if (name.startsWith("[") || IPV4.test(name) || PRIVATE_NAMES.test(name)) return;
  // A page can call itself any program, but it cannot leave this header out.
  const isProgram = !isBrowser(headers) && headers["accept-language"] === undefined;
  if (isProgram || names.has(name)) return;
  throw refused(`it is for host ${visible(name)}, which --http-names does not name`);
}

/**
 * Refuses a request that changes something and that a page of another site may have sent, by a
 * form, an image or a script. Requests of the pages that this server serves pass.
 */
export function checkChange(method: string, headers: Headers): void {
  if (!isBrowser(headers)) return;
  if (method === "GET") throw refused("a browser has to use POST for this");
  const { host, origin = "null" } = headers;
  if (origin !== `http://${host}` && origin !== `https://${host}`) {
    throw refused("a page of another origin sent it");
  }
  // Pages of other origins can send this type only after a preflight, which is never granted.
  if (JSON_TYPE.test(headers["content-type"] ?? "")) return;
  throw refused("a browser has to send content-type: application/json");
}

/**
 * Browsers send `Origin` with all but GET, and `Sec-Fetch-Site` to secure and local addresses. For
 * a GET to other addresses only the name of the program is left; PowerShell uses a similar one.
 */
function isBrowser(headers: Headers): boolean {
  const agent = headers["user-agent"] ?? "";
  return headers.origin !== undefined || headers["sec-fetch-site"] !== undefined ||
    (agent.startsWith("Mozilla/") && !agent.includes("PowerShell"));
}

function refused(state: string): TrilogError {
  return unserved("refused_origin", state);
}
