/** This module stores the key from which a server without a token derives its users' SQS keys. */

import { join } from "@std/path";
import { fileSystem } from "../../base/platform/deno_file_system.ts";
import { TrilogError } from "../../base/errors.ts";
import { writeSecretFile } from "../../base/platform/deno_private_files.ts";
import type { StoredKey } from "../../consensus/net/handshake/keys.ts";
import { exists, readTextFile, unlessMissing } from "../../terminal/deno_text_file.ts";
import { attempt } from "../../terminal/system_errors.ts";

export class SigningKeyFile implements StoredKey {
  key: Uint8Array | null = null;
  private readonly path: string;

  /** Reads the key in a data directory, if there is one. Throws `usage` if its file is damaged. */
  constructor(directory: string) {
    this.path = join(directory, "sqs-signing-key");
    if (!exists(this.path)) return;
    const text = readTextFile(this.path).trim();
    if (!/^[0-9a-f]{64}$/.test(text)) {
      const remedy = "Copy it from another server, or delete it, which may change the SQS keys";
      throw new TrilogError("usage", `Cannot read ${this.path}: it is damaged. ${remedy}`);
    }
    this.key = Uint8Array.fromHex(text);
  }

  store(key: Uint8Array): void {
    if (this.key !== null) return;
    const temporary = `${this.path}.tmp`;
    attempt("unavailable", `write ${this.path}`, () => {
      unlessMissing(() => Deno.removeSync(temporary));
      writeSecretFile(temporary, `${key.toHex()}\n`);
      fileSystem.rename(temporary, this.path);
    });
    this.key = key.slice();
  }
}
