/** This module sends unsigned requests of SQS's JSON dialect to a real server. */

/** The response during a failover, which an overloaded machine can cause. */
export class Unavailable extends Error {}

/** Runs an action, and returns the body of its response. Throws if the action fails. */
export async function callSqs(
  address: string,
  action: string,
  input: object,
  signal?: AbortSignal,
) {
  const response = await fetch(`http://${address}/`, {
    method: "POST",
    headers: {
      "content-type": "application/x-amz-json-1.0",
      "x-amz-target": `AmazonSQS.${action}`,
    },
    body: JSON.stringify(input),
    signal: signal ?? null,
  });
  if (response.ok) return await response.json();
  const message = `Cannot run ${action}: status ${response.status}, ${await response.text()}`;
  throw new (response.status === 503 ? Unavailable : Error)(message);
}
