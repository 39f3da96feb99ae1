/** A worker that cannot replay steps tells its coordinator, which then keeps begun jobs from it. */

import { toTrilogError } from "../../base/errors.ts";

/**
 * The option of such a worker. It is a symbol because only `trilog work` may set it.
 *
 * @internal
 */
export const IGNORES_STEPS: unique symbol = Symbol("ignoresSteps");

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
