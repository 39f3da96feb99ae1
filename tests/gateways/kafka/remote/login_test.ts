/** These tests check the SASL login to an external Kafka cluster. */

import { assertEquals, assertRejects } from "@std/assert";
import { textOf, utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../../lib/base/errors.ts";
import type { Principal } from "../../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../../lib/consensus/net/handshake/scram.ts";
import { loginHandlers } from "../../../../lib/gateways/kafka/gateway.ts";
import { logIn, type LoginConnection } from "../../../../lib/gateways/kafka/remote/login.ts";
import { loginAgainst } from "../peer.ts";

const verifiers = verifiersOf("pencil", () => new Uint8Array(16));

/** Returns trilog's own server side of a login, with the single user `a=n,n`. */
function server(isPrivate: boolean, only: string | null = null) {
  const admitted: Principal[] = [];
  const find = (name: string) => name === "a=n,n" ? verifiers : null;
  const directory = { ready: true, required: true, find };
  const login = loginAgainst(directory, {
    newNonce: () => "server",
    admit: (principal) => admitted.push(principal),
  });
  const asked: string[] = [];
  const path: LoginConnection = {
    isPrivate,
    call: async (name, version, request) => {
      if ("mechanism" in request) {
        asked.push(request.mechanism);
        if (only !== null && request.mechanism !== only) {
          return { errorCode: 33, mechanisms: [only] } as never;
        }
      }
      const handler = loginHandlers[name] as (request: unknown, context: unknown) => unknown;
      const response = await handler(request, { version, peer: { login } }) as object;
      return { errorMessage: null, ...response } as never;
    },
  };
  return { path, admitted, asked };
}

const user = { name: "a=n,n", password: "pencil" };

Deno.test("a login uses the best mechanism that both sides support", async () => {
  for (const [only, asked] of [[null, 1], ["SCRAM-SHA-256", 2], ["PLAIN", 2]] as const) {
    const there = server(true, only);
    await logIn(there.path, user, "client");
    assertEquals(there.admitted, [{ kind: "user", name: "a=n,n" }]);
    assertEquals(there.asked.length, asked);
  }
});

Deno.test("a wrong password is refused, and a correct one is never sent unencrypted", async () => {
  const wrong = () => logIn(server(false).path, { ...user, password: "pen" }, "client");
  assertEquals((await assertRejects(wrong, TrilogError, "is wrong")).code, "unauthorized");
  const open = server(false, "PLAIN");
  await assertRejects(
    () => logIn(open.path, user, "client"),
    TrilogError,
    "the broker offers the SASL mechanisms PLAIN",
  );
  assertEquals(open.admitted, []);
});

Deno.test("a target that asks for too few iterations gets no proof, because it could reveal the password", async () => {
  const proofs: string[] = [];
  const path: LoginConnection = {
    isPrivate: false,
    call: (_, __, request) => {
      if ("authBytes" in request) proofs.push(textOf(request.authBytes));
      const authBytes = utf8("r=client-server,s=AAAA,i=1");
      return Promise.resolve(
        { errorCode: 0, errorMessage: null, mechanisms: [], authBytes } as never,
      );
    },
  };
  await assertRejects(() => logIn(path, user, "client"), TrilogError, "challenge is malformed");
  assertEquals(proofs, ["n,,n=a=3Dn=2Cn,r=client"]);
});
