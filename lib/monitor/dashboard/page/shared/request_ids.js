/** This module gives each change a request id, so that a repeated click has no second effect. */

/** A later click is a new decision, and the cluster may have forgotten the id. */
const REUSE_MS = 50_000;

/** The last change while its outcome is unknown. Any other replaces it, as it may be a reversal. */
let unsettled = null;

export const newRequestId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/** Calls `send` with the headers of a change. A refusal must have the `status` of its response. */
export async function sendChange(method, path, body, send, nowMs = Date.now()) {
  const content = JSON.stringify([method, path, body]);
  const isRetry = unsettled?.content === content && nowMs - unsettled.startMs < REUSE_MS;
  const change = unsettled = isRetry ? unsettled : { content, id: newRequestId(), startMs: nowMs };
  const settle = () => unsettled = unsettled === change ? null : unsettled;
  // A form that supplies its own id may have sent it before.
  const headers = "request_id" in body
    ? {}
    : { "trilog-request-id": change.id, "trilog-retry": String(isRetry) };
  try {
    const response = await send(headers);
    settle();
    return response;
  } catch (error) {
    // The cluster would repeat a stored refusal even after its cause has gone.
    if (error.code !== undefined && error.status < 500) settle();
    throw error;
  }
}
