/**
 * Only the worker of a queue can replay steps. Any other tells its coordinator, which then keeps begun
 * jobs from it.
 */

import { toTrilogError } from "../../base/errors.ts";

/**
 * A coordinator of 0.10.0 refuses such a worker in a group with steps, so the request is then repeated
 * as that release sent it. Each request tries again, because the coordinator may have been upgraded.
 */
export function sendWithoutSteps<Request extends { readonly knowsSteps: boolean }, Response>(
  request: Request,
  send: (request: Request) => Promise<Response>,
): Promise<Response> {
  return send({ ...request, knowsSteps: false }).catch((thrown) => {
    // That refusal has no subcode. Any other one with this code is given again.
    if (toTrilogError(thrown).code !== "invalid_argument") throw thrown;
    return send({ ...request, knowsSteps: true });
  });
}
