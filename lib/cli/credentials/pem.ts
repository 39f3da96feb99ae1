/**
 * PURE. This module extracts PEM certificates and keys from files. If a file has another format or
 * the wrong contents, the error says what the file contains and which command converts it. Without
 * these checks, the runtime would report only a failed handshake.
 */

import { charactersOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { unindented } from "../../base/text/pem_blocks.ts";
import { isUtf16 } from "../../base/text/text_encoding.ts";

export type PemKind = "certificate" | "key";

const LABELS_BY_KIND: Readonly<Record<PemKind, RegExp>> = {
  certificate: /^CERTIFICATE$/,
  key: /^(RSA |EC )?PRIVATE KEY$/,
};

/** Returns only the PEM blocks of the requested kind. Throws `usage` if there are none. */
export function pemText(bytes: Uint8Array, path: string, kind: PemKind): string {
  const text = charactersOf(bytes);
  const blocks = [...text.matchAll(/-----BEGIN ([^\r\n-]+)-----[\s\S]*?-----END \1-----/g)];
  const usable = blocks.filter(([block, label]) =>
    LABELS_BY_KIND[kind].test(label) && !block.includes("ENCRYPTED")
  );
  if (usable.length > 0) return usable.map(([block]) => `${unindented(block)}\n`).join("");
  const labels = blocks.map(([block, label]) =>
    block.includes("ENCRYPTED") ? "ENCRYPTED PRIVATE KEY" : label
  );
  const reason = labels.length > 0
    ? describeWrongBlock(labels[0], kind, path)
    : describeNonPem(bytes, kind, path);
  throw new TrilogError("usage", `Cannot use ${kind} file ${path}: ${reason}`);
}

/** Describes a PEM file whose first block is not of the requested kind. */
function describeWrongBlock(label: string, kind: PemKind, path: string): string {
  if (label === "ENCRYPTED PRIVATE KEY" && kind === "key") {
    return `it is encrypted; decrypt it: openssl pkey -in ${path} -out ${path}.pem`;
  }
  if (label.endsWith("PRIVATE KEY")) {
    return kind === "key" && label.startsWith("OPENSSH")
      ? `it is an SSH key; convert it: ssh-keygen -p -m PEM -f ${path}`
      : "it has a key and no certificate";
  }
  if (label === "CERTIFICATE REQUEST" || label === "NEW CERTIFICATE REQUEST") {
    return "it is a certificate signing request; a certificate authority must issue the " +
      "certificate from it";
  }
  if (label === "PKCS7") {
    return `it is PKCS #7; ${conversionHint(`pkcs7 -print_certs -in ${path}`, path)}`;
  }
  if (label === "TRUSTED CERTIFICATE") {
    return `it is for OpenSSL only; ${conversionHint(`x509 -in ${path}`, path)}`;
  }
  return kind === "key" && label === "CERTIFICATE"
    ? "it has a certificate and no key"
    : `it has a ${label.toLowerCase()} and no ${kind}`;
}

function describeNonPem(bytes: Uint8Array, kind: PemKind, path: string): string {
  if (charactersOf(bytes.subarray(0, 4096)).trim() === "") return "it is empty";
  if (isUtf16(bytes)) return "it is UTF-16, and UTF-8 is needed";
  const form = derForm(bytes);
  const label = kind === "key" ? "PRIVATE KEY" : "CERTIFICATE";
  if (form === null) return `it has no PEM text, such as -----BEGIN ${label}-----`;
  const command = {
    certificate: `x509 -inform der -in ${path}`,
    key: `pkey -inform der -in ${path}`,
    encrypted: `pkcs8 -inform der -in ${path}`,
    pkcs7: `pkcs7 -inform der -print_certs -in ${path}`,
    pkcs12: `pkcs12 -in ${path} ${kind === "key" ? "-nocerts -nodes" : "-nokeys"}`,
  }[form];
  const name = { pkcs7: "PKCS #7", pkcs12: "PKCS #12" }[form as string] ?? "DER";
  return `it is ${name} and not PEM; ${conversionHint(command, path)}`;
}

function conversionHint(command: string, path: string): string {
  return `convert it: openssl ${command} -out ${path}.pem`;
}

const tag = { integer: 0x02, identifier: 0x06, sequence: 0x30 } as const;

/**
 * Identifies a DER structure from its first elements. Returns null if the bytes are not a DER
 * sequence.
 */
function derForm(bytes: Uint8Array): PemKind | "encrypted" | "pkcs7" | "pkcs12" | null {
  if (bytes[0] !== tag.sequence) return null;
  const at = contentIndex(bytes, 0);
  if (bytes[at] === tag.identifier) return "pkcs7";
  // This integer is the version, which is 0 or 1 for any kind of key and 3 for PKCS #12.
  if (bytes[at] === tag.integer) return bytes[at + 2] === 3 ? "pkcs12" : "key";
  if (bytes[at] !== tag.sequence) return null;
  return bytes[contentIndex(bytes, at)] === tag.identifier ? "encrypted" : "certificate";
}

/** Returns the index of the content of the element at `at`, after its tag and length. */
function contentIndex(bytes: Uint8Array, at: number): number {
  const length = bytes[at + 1];
  return at + 2 + (length > 0x80 ? length - 0x80 : 0);
}
