/** This module gives each change a request id, so that a repeated click has no second effect. */

/** A later click is a new decision, and the cluster may have forgotten the id. */
const REUSE_MS = 50_000;

/** The last change while its outcome is unknown. Any other replaces it, as it may be a reversal. */
let unsettled = null;

export const newRequestId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/**
 * Calls `send` with the headers of a change, unless the same change is in flight. A refusal must have
 * the `status` of its response.
 */
export function sendChange(method, path, body, send, nowMs = Date.now()) {
  const content = JSON.stringify([method, path, body]);
  if (unsettled?.content === content && unsettled.response !== null) return unsettled.response;
  const isRetry = unsettled?.content === content && nowMs - unsettled.startMs < REUSE_MS;
  const change = unsettled = isRetry ? unsettled : { content, id: newRequestId(), startMs: nowMs };
  const settle = () => unsettled = unsettled === change ? null : unsettled;
  // A form that supplies its own id may have sent it before.
  const headers = "request_id" in body
    ? {}
    : { "trilog-request-id": change.id, "trilog-retry": String(isRetry) };
  const succeed = (response) => {
    settle();
    return response;
  };
  const fail = (error) => {
    change.response = null;
    if (error.code === undefined) {
      throw new Error(`${error.message}. The change may have been made`, { cause: error });
    }
    // The cluster would repeat a stored refusal even after its cause has gone.
    if (error.status < 500) settle();
    throw error;
  };
  return change.response = (async () => await send(headers))().then(succeed, fail);
}
