// PURE. This module converts the keys of the key-value store, which are bytes, for display and URLs.

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** Matches the characters that are invisible, break the line or change the direction of text. */
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}]/gu;
const SLASH = 0x2f;

const hexOf = (byte) => byte.toString(16).padStart(2, "0");
const bytesOf = (characters) => Uint8Array.from(characters, (one) => one.charCodeAt(0));

export const utf8 = (text) => new TextEncoder().encode(text);

/** Returns the bytes of the key in a response. */
export function keyIn({ key, key_base64: base64 }) {
  return base64 === undefined ? utf8(key) : bytesOf(atob(base64));
}

/** Returns the text of a key, or null if it is not valid UTF-8. */
export function exactText(key) {
  try {
    return decoder.decode(key);
  } catch {
    return null;
  }
}

/** Returns a key as one line in which every byte is visible. It is cut after `maxLength` characters. */
export function keyLabel(key, maxLength = Infinity) {
  const text = exactText(key) ??
    Array.from(key, (byte) => byte < 0x80 ? String.fromCharCode(byte) : `\\x${hexOf(byte)}`).join(
      "",
    );
  const characters = [...visibleLine(text)];
  return characters.slice(0, maxLength).join("") + (characters.length > maxLength ? "…" : "");
}

export function visibleLine(text) {
  return text.replace(INVISIBLE, (character) => `\\u{${character.codePointAt(0).toString(16)}}`);
}

/** Percent-encodes a key, including its slashes. */
export function percentEncoded(key) {
  return String.fromCharCode(...key).replace(/[^\w.~-]/g, (one) => `%${hexOf(one.charCodeAt(0))}`);
}

export function percentDecoded(text) {
  const decode = (_, digits) => String.fromCharCode(parseInt(digits, 16));
  return bytesOf(text.replace(/%([0-9a-f]{2})/gi, decode));
}

/** Returns the URL of a key in the API. A browser would remove `.` and `..` from a path. */
export function keyPath(key) {
  const encoded = percentEncoded(key);
  return encoded === "." || encoded === ".." ? `/kv/?key=${encoded}` : `/kv/${encoded}`;
}

/** Returns a prefix in the form of the API's cursors, which can carry any bytes. */
export function cursorOf(prefix) {
  const base64 = btoa(String.fromCharCode(...prefix));
  return `~${base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}`;
}

/** Returns the folders that lead to a prefix, outermost first, and then the prefix itself. */
export function stepsTo(prefix) {
  const ends = [...prefix.keys()].filter((at) => prefix[at] === SLASH || at === prefix.length - 1);
  return ends.map((end) => prefix.subarray(0, end + 1));
}

/** Returns the number of bytes up to and including the last slash. */
export const folderLength = (prefix) => prefix.lastIndexOf(SLASH) + 1;
