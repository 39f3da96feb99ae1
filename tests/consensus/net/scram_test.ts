/** These tests check SCRAM proofs and the normalization of passwords. */

import { assert, assertEquals } from "@std/assert";
import { hexOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import {
  fakeChallenge,
  isClientProof,
  isPassword,
  passwordForms,
  PasswordKeys,
  serverSignature,
  verifiersOf,
} from "../../../lib/consensus/net/handshake/scram.ts";

Deno.test("proofs and signatures are those of the example in RFC 7677", () => {
  const salt = Uint8Array.fromBase64("W22ZaJ0SNY7soEsUEjb6gQ==");
  const message = utf8(
    "n=user,r=rOprNGfwEbeRWgbNEkqO,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0," +
      "s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096," +
      "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
  );
  const keys = new PasswordKeys("sha-256", "pencil", salt, 4_096);
  const proof = keys.proof(message);
  assertEquals(proof.toBase64(), "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
  const signature = serverSignature("sha-256", keys.verifier, message);
  assertEquals(signature.toBase64(), "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
  assert(isClientProof("sha-256", keys.verifier, message, proof));
  assert(keys.isSignature(message, signature));
  assert(!isClientProof("sha-256", keys.verifier, utf8("another"), proof));
  assert(!isClientProof("sha-256", keys.verifier, message, proof.subarray(1)));
  assert(!keys.isSignature(utf8("another"), signature));
});

Deno.test("a password is recognised by its verifiers only, in any normal form", () => {
  let salts = 0;
  const verifiers = verifiersOf("caf\u00e9", () => new Uint8Array(16).fill(++salts));
  assert(isPassword(verifiers["sha-256"], "cafe\u0301"));
  assert(!isPassword(verifiers["sha-256"], "cafe"));
  const { salt, iterations, storedKey } = verifiers["sha-512"];
  assertEquals([hexOf(salt).slice(0, 2), iterations, storedKey.length], ["02", 16_384, 64]);
  const keys = new PasswordKeys("sha-512", "caf\u00e9", salt, iterations);
  const message = utf8("message");
  assert(isClientProof("sha-512", verifiers["sha-512"], message, keys.proof(message)));
});

Deno.test("a new password is stored as Kafka's clients send it, without trailing whitespace", () => {
  const newSalt = () => new Uint8Array(16);
  const { "sha-256": verifier } = verifiersOf("\ufb01\u00b2 geheim \r", newSalt);
  const { salt, iterations } = verifier;
  const keys = new PasswordKeys("sha-256", "\ufb01\u00b2 geheim", salt, iterations);
  assertEquals(keys.verifier.storedKey, verifier.storedKey);
  assert(isPassword(verifier, "\ufb01\u00b2 geheim "));
  assert(!isPassword(verifier, "fi2 geheim"));
});

Deno.test("a password of an older release lets its owner in, whichever way it was set", () => {
  const salt = new Uint8Array(16);
  for (const stored of ["fi geheim", "fi geheim "]) {
    const { verifier } = new PasswordKeys("sha-256", stored, salt, 4_096);
    assert(isPassword(verifier, "\ufb01 geheim "), JSON.stringify(stored));
  }
  assertEquals(passwordForms("pencil", 4_096), ["pencil"]);
  assertEquals(passwordForms("pencil", 16_384), ["pencil"]);
});

Deno.test("attack: the iteration count in a challenge reveals that a user has an older password", () => {
  const secret = (byte: number) => new Uint8Array(32).fill(byte);
  const rounds = (legacyFraction: number) =>
    Array.from({ length: 256 }, (_, byte) => fakeChallenge(secret(byte), { legacyFraction }))
      .filter(({ iterations }) => iterations === 4_096).length;
  assertEquals([rounds(0), rounds(0.25), rounds(1)], [0, 64, 256]);
});

Deno.test("the salt in the challenge of an unknown user depends only on the secret of that name", () => {
  const secret = Uint8Array.from({ length: 32 }, (_, at) => at);
  assertEquals(fakeChallenge(secret, {}), { salt: secret.slice(0, 16), iterations: 16_384 });
});
