/** These mutants affect how SQS requests are authenticated. */

import type { Mutant } from "./mutant.ts";

const SIGNATURE = "tests/gateways/sqs/signature_test.ts";
const WIRE = "tests/gateways/sqs/wire_test.ts";

export const sqsWireMutants: readonly Mutant[] = [
  {
    name: "sqs-key-outlives-password",
    file: "lib/gateways/sqs/authentication.ts",
    find: "cached?.verifiers === verifiers",
    put: "cached !== undefined",
    breaks: "A secret key keeps working after the user's password has changed.",
    killers: [SIGNATURE],
  },
  {
    name: "sqs-signature-misjoins-headers",
    file: "lib/gateways/sqs/signature.ts",
    find: 'values.join(",")',
    put: 'values.join(", ")',
    breaks: "A correctly signed request with a repeated header is refused.",
    killers: [SIGNATURE],
  },
  {
    name: "sqs-signature-never-expires",
    file: "lib/gateways/sqs/signature.ts",
    find: "nowMs - signedMs <= lifetimeMs",
    put: "lifetimeMs > 0",
    breaks: "A captured request can be sent again at any later time.",
    killers: [SIGNATURE],
  },
  {
    name: "sqs-action-not-signed",
    file: "lib/gateways/sqs/signature.ts",
    find: '!names.includes("x-amz-target")',
    put: "false",
    breaks: "A captured request can be sent again as another action.",
    killers: [SIGNATURE],
  },
  {
    name: "sqs-image-purges-queue",
    file: "lib/gateways/sqs/service.ts",
    find: "checkChange(method, headers);",
    put: "return;",
    breaks: "An image on a web page deletes the messages of an open cluster.",
    killers: [WIRE],
  },
];
