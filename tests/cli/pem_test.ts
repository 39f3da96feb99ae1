/**
 * These tests check how certificates and keys are read from files, and the errors for other
 * formats.
 */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { issueCertificate, openAuthority } from "../../lib/cli/tls/certificate_authority.ts";
import { type PemKind, pemText } from "../../lib/cli/credentials/pem.ts";
import { ServerTls } from "../../lib/cli/credentials/server_tls.ts";
import { clientSockets } from "../../lib/cli/credentials/tls_files.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { stubEnv, temporaryFile } from "../support/surroundings.ts";
import { throwsWith } from "../support/refusals.ts";

const block = (label: string, body = "QQ==") =>
  `-----BEGIN ${label}-----\n${body}\n-----END ${label}-----\n`;

function refusal(file: string | Uint8Array, kind: PemKind): string {
  const bytes = typeof file === "string" ? utf8(file) : file;
  const error = throwsWith("usage", () => pemText(bytes, "f", kind));
  return error.message.replace(`Cannot use ${kind} file f: `, "");
}

Deno.test("certificates and keys are found among comments, in files that contain both", () => {
  const [cert, key] = [block("CERTIFICATE"), block("EC PRIVATE KEY")];
  const both = `\ufeffsubject=/CN=Zo\u00eb\r\n${cert}${block("EC PARAMETERS")}${key}${cert}`;
  assertEquals(pemText(utf8(both), "f", "certificate"), `${cert}${cert}`);
  assertEquals(pemText(utf8(both), "f", "key"), key);
});

Deno.test("whitespace around PEM lines is ignored", () => {
  const cert = block("CERTIFICATE");
  for (const end of [" \n", "\n    ", "\r", "\r\n\r\n"]) {
    assertEquals(pemText(utf8(cert.replaceAll("\n", end)), "f", "certificate"), cert);
  }
});

Deno.test("the error for a PEM file with the wrong content describes that content", () => {
  assertEquals(refusal(block("PRIVATE KEY"), "certificate"), "it has a key and no certificate");
  assertEquals(refusal(block("CERTIFICATE"), "key"), "it has a certificate and no key");
  assertStringIncludes(
    refusal(block("CERTIFICATE REQUEST"), "certificate"),
    "it is a certificate signing request",
  );
  const decrypt = "it is encrypted; decrypt it: openssl pkey -in f -out f.pem";
  assertEquals(refusal(block("ENCRYPTED PRIVATE KEY"), "key"), decrypt);
  const older = block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: X,1\n\nQQ==");
  assertEquals(refusal(older, "key"), decrypt);
  assertStringIncludes(refusal(block("OPENSSH PRIVATE KEY"), "key"), "ssh-keygen -p -m PEM -f f");
  assertStringIncludes(refusal(block("PKCS7"), "certificate"), "openssl pkcs7 -print_certs -in f");
});

Deno.test("the error for a file in another format includes the command that converts it", () => {
  const der = (...content: number[]) => new Uint8Array([0x30, 0x82, 1, 0, ...content]);
  const commandOf = (bytes: Uint8Array, kind: PemKind) =>
    /openssl (.*) -out f\.pem$/.exec(refusal(bytes, kind))?.[1];
  const version = (number: number) => der(2, 1, number);
  assertEquals(commandOf(der(0x30, 0x81, 200, 0xa0), "certificate"), "x509 -inform der -in f");
  assertEquals(commandOf(version(0), "key"), "pkey -inform der -in f");
  assertEquals(commandOf(der(0x30, 87, 6), "key"), "pkcs8 -inform der -in f");
  assertEquals(commandOf(der(6, 9), "certificate"), "pkcs7 -inform der -print_certs -in f");
  assertEquals(commandOf(version(3), "certificate"), "pkcs12 -in f -nokeys");
  assertEquals(commandOf(version(3), "key"), "pkcs12 -in f -nocerts -nodes");
  assertEquals(refusal(" \r\n", "key"), "it is empty");
  assertStringIncludes(refusal(new Uint8Array([0xff, 0xfe, 0x2d, 0]), "key"), "it is UTF-16");
  assertStringIncludes(refusal("hello", "certificate"), "such as -----BEGIN CERTIFICATE-----");
});

Deno.test("--tls-ca system trusts the CAs in the system's store", async () => {
  const made = temporaryFile("tls");
  const { cert, key } = await issueCertificate(made, await openAuthority(made), "127.0.0.1", 2);
  // This simulates a CA that an administrator has added to the system's store.
  using _ = stubEnv("SSL_CERT_FILE", join(made, "ca.pem"));
  const listener = ServerTls.from({ tlsCert: cert, tlsKey: key })!.sockets.listen("127.0.0.1:0");
  const accepted = listener.accept();
  const socket = await clientSockets({ tlsCa: "system" }).connect(listener.address);
  assertEquals(socket.encrypted, true);
  socket.close();
  (await accepted).close();
  listener.close();
});

Deno.test("clients and servers both read their TLS files at startup", async () => {
  const made = temporaryFile("tls");
  const { cert, key } = await issueCertificate(made, await openAuthority(made), "127.0.0.1", 2);
  assertThrows(() => clientSockets({ tlsCa: key }), TrilogError, "it has a key");
  ServerTls.from({ tlsCert: cert, tlsKey: key, tlsCa: join(made, "ca.pem") });
  const swapped = { tlsCert: key, tlsKey: cert };
  assertThrows(() => ServerTls.from(swapped), TrilogError, "it has a key and no certificate");
});
