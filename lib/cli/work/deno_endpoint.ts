/** This module sends the requests of `trilog work --url` with the runtime's HTTP client. */

import { concatBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Endpoint, EndpointResponse } from "./job_poster.ts";
import type { WebhookRequest } from "./webhook_request.ts";

/** Many servers close an idle connection after five seconds, which would fail a request in flight. */
const IDLE_CONNECTION_MS = 2_000;

/** The runtime reads `NO_PROXY` when it creates a client, and matches `*` only with host names. */
function newHttpClient(options: Deno.CreateHttpClientOptions): Deno.HttpClient {
  const name = Deno.env.has("NO_PROXY") ? "NO_PROXY" : "no_proxy";
  const exceptions = Deno.env.get(name) ?? "";
  if (!exceptions.split(",").some((host) => host.trim() === "*")) {
    return Deno.createHttpClient(options);
  }
  Deno.env.set(name, "*,0.0.0.0/0,::/0");
  try {
    return Deno.createHttpClient(options);
  } finally {
    Deno.env.set(name, exceptions);
  }
}

export class DenoEndpoint implements Endpoint, Disposable {
  private readonly client: Deno.HttpClient;

  constructor(private readonly url: URL, certificateAuthority: string | null) {
    const caCerts = certificateAuthority === null ? [] : [certificateAuthority];
    try {
      this.client = newHttpClient({ caCerts, poolIdleTimeout: IDLE_CONNECTION_MS });
    } catch (cause) {
      if (certificateAuthority === null) throw cause;
      const reason = "its certificate is damaged or incomplete. Copy the file again";
      throw new TrilogError("usage", `Cannot use --url-ca: ${reason}`, { cause });
    }
  }

  async post(
    request: WebhookRequest,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<EndpointResponse> {
    try {
      const { status, headers, body } = await fetch(this.url, {
        method: "POST",
        headers: request.headers,
        body: request.body as Uint8Array<ArrayBuffer>,
        redirect: "manual",
        client: this.client,
        signal,
      });
      const chunks: Uint8Array[] = [];
      let length = 0;
      for await (const chunk of body ?? []) {
        chunks.push(chunk);
        length += chunk.length;
        if (length > maxBytes) break;
      }
      return { status, headers, body: concatBytes(chunks) };
    } catch (thrown) {
      throw new Error(this.reasonOf(thrown as Error));
    }
  }

  [Symbol.dispose](): void {
    this.client.close();
  }

  /** Omits the URL, which may contain a secret, because the reason is stored with the job. */
  private reasonOf({ message, cause }: Error): string {
    const text = cause instanceof Error ? cause.message : message;
    return text.replace(/^error sending request (from \S+ )?for (url )?\S+( \(\S+\))?:? /, "")
      .replaceAll(/\bhttps?:\/\/\S+/g, this.url.origin);
  }
}
