/** PURE. This module recognizes the errors with which the runtimes refuse a TLS server. */

/** The reason why this process did not accept the certificate of a server. */
export interface Rejection {
  readonly kind: "issuer" | "date" | "name" | "other";
  readonly reason: string;
}

const REJECTIONS: readonly (readonly [RegExp, Rejection])[] = [
  [/UnknownIssuer|BadSignature|unable to (verify|get)|self.signed/i, {
    kind: "issuer",
    reason: "no CA in --tls-ca has signed it",
  }],
  [/expired/i, { kind: "date", reason: "it has expired" }],
  [/not ?(valid ?yet|yet valid)/i, { kind: "date", reason: "it is not valid yet" }],
  [/valid ?for ?name|altnames/i, { kind: "name", reason: "it does not name the server's host" }],
];

/** Returns why a dial rejected the server's certificate, or null if it failed for another reason. */
export function rejectionOf(thrown: unknown): Rejection | null {
  const message = thrown instanceof Error ? thrown.message : "";
  if (!/certificate/i.test(message)) return null;
  return REJECTIONS.find(([text]) => text.test(message))?.[1] ?? { kind: "other", reason: message };
}

/**
 * The fatal alert `decode_error`. `node:tls` sends nothing to a client without TLS, which would take
 * that for a crash and redial.
 */
export const NOT_TLS_ALERT: Uint8Array = Uint8Array.of(0x15, 3, 3, 0, 2, 2, 50);

/** Whether a dial failed because the server's response was not TLS. */
export function isNotTls(thrown: unknown): boolean {
  return /corrupt message|wrong version number/.test(String(thrown));
}
