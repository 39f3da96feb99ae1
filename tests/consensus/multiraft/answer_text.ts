/** This module decodes the responses of the test state machines, which are UTF-8 text. */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { binary } from "../../../lib/base/encoding/codec.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";

export function answerText(answer: Packable): string {
  return textOf(binary.decode(answer, "answer"));
}
