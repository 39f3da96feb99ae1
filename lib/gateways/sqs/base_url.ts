/**
 * PURE. This module finds the URL under which a caller has reached the server. Some SDKs send
 * requests to the URL of a queue, so that URL must work for the caller, also behind a proxy.
 */

import type { RequestHead } from "../http/message.ts";

const HOST = /^[\w.:[\]-]{1,260}$/;
const PATH = /^[\w.~%/-]{1,1024}$/;
const QUEUE_SUFFIX = /\/\d+\/[^/]+\/?$|\/$/;

/** Returns the scheme and the host. `address` stands in for a `Host` that is not usable. */
export function originOf({ headers }: RequestHead, address: string, isEncrypted: boolean): string {
  const { host = "", "x-forwarded-proto": forwarded = "" } = headers;
  const isHttps = forwarded === "" ? isEncrypted : /^https/i.test(forwarded);
  return `${isHttps ? "https" : "http"}://${HOST.test(host) ? host : address}`;
}

/** Returns the path of the caller's endpoint, by which a proxy may route its requests. */
export function endpointPathOf({ path }: RequestHead): string {
  return PATH.test(path) ? path.replace(QUEUE_SUFFIX, "") : "";
}
