/** This program gives up a TLS dial to a server that accepts it and stays silent. It must then exit. */

import { TlsSockets } from "../../../lib/consensus/net/tls/tls.ts";

const dial = new AbortController();
void new TlsSockets({ certificateAuthorities: null, certificate: null })
  .connect(Deno.args[0], dial.signal);
// The test closes this input when the handshake has begun.
await Deno.stdin.read(new Uint8Array(1));
dial.abort();
