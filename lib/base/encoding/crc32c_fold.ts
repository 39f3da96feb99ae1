/**
 * This module shortens a long input to 3,344 bytes with the same CRC-32C, using only XOR.
 *
 * A CRC is the remainder of a division of polynomials, so subtracting a multiple of the divisor does
 * not change it. x^209 + x^144 + x^54 + x^39 + x^14 + 1 is such a multiple, and so is the same
 * expression in x^128. A word of 128 bits can therefore be dropped once it has been added to the words
 * that follow it at five fixed distances. Only the last 209 words remain.
 *
 * JavaScript cannot add 128 bits at a time, so the inner loop is WebAssembly, which is assembled
 * below. The libraries for CRC-32C are native code, or use tables as crc32c.ts does.
 */

import { utf8 } from "./bytes.ts";
import type { Fold } from "./crc32c.ts";

const WORD_BYTES = 16;
const DEGREE = 209;
const LOWER_EXPONENTS = [0, 14, 39, 54, 144];
const FOLDED_BYTES = DEGREE * WORD_BYTES;
/** The input passes through WebAssembly's memory in parts that fit the processor's first cache. */
const PART_BYTES = 16 * 1024;

interface Kernel {
  readonly memory: Uint8Array;
  /**
   * Adds five words to each word from `target` up to `end`. Their distances from `source` are the
   * lower exponents, and `source` advances with `target`.
   */
  readonly addWords: (source: number, target: number, end: number) => void;
}

/**
 * Returns a fold that compiles its WebAssembly at the first call. If the runtime lacks or forbids
 * WebAssembly or its vector instructions, the fold always returns null.
 */
export function webAssemblyFold(): Fold {
  let kernel: Kernel | null | undefined;
  return (bytes, from, to) => {
    if (kernel === undefined) kernel = compileKernel();
    return kernel && foldWith(kernel, bytes, from, to);
  };
}

/** The memory begins with the last `DEGREE` dropped words, and the next part follows them. */
function foldWith({ memory, addWords }: Kernel, bytes: Uint8Array, from: number, to: number) {
  const droppedEnd = to - FOLDED_BYTES;
  memory.fill(0, 0, FOLDED_BYTES);
  for (let at = from; at < droppedEnd; at += PART_BYTES) {
    const length = Math.min(PART_BYTES, droppedEnd - at);
    memory.set(bytes.subarray(at, at + length), FOLDED_BYTES);
    // Starting the register at -1 has the same effect as inverting the first four bytes.
    if (at === from) {
      for (let byte = 0; byte < 4; byte += 1) memory[FOLDED_BYTES + byte] ^= 0xff;
    }
    addWords(0, FOLDED_BYTES, FOLDED_BYTES + length);
    memory.copyWithin(0, length, length + FOLDED_BYTES);
  }
  // The remaining words are not added to each other, so zeros stand in their usual place.
  memory.fill(0, FOLDED_BYTES, 2 * FOLDED_BYTES);
  memory.set(bytes.subarray(droppedEnd, to), 2 * FOLDED_BYTES);
  addWords(0, 2 * FOLDED_BYTES, 3 * FOLDED_BYTES);
  return memory.subarray(2 * FOLDED_BYTES, 3 * FOLDED_BYTES);
}

function compileKernel(): Kernel | null {
  const binary = assembleModule(assembleAddWords());
  try {
    const { memory, addWords } = new WebAssembly.Instance(new WebAssembly.Module(binary)).exports;
    const { buffer } = memory as WebAssembly.Memory;
    return { memory: new Uint8Array(buffer), addWords: addWords as Kernel["addWords"] };
  } catch {
    // The tables give the same result.
    return null;
  }
}

/** Encodes a number as unsigned LEB128. */
function unsigned(value: number): number[] {
  return value < 0x80 ? [value] : [0x80 | (value & 0x7f), ...unsigned(value >>> 7)];
}

/** The instructions of WebAssembly's binary format that the kernel needs, by their usual names. */
const ALIGNED_TO_16 = 4;
const op = {
  loop: [0x03, 0x40],
  end: [0x0b],
  brIf: (depth: number) => [0x0d, depth],
  localGet: (local: number) => [0x20, local],
  localSet: (local: number) => [0x21, local],
  /** The value must be from 0 to 63, which takes one byte. */
  i32Const: (value: number) => [0x41, value],
  i32LtU: [0x49],
  i32Add: [0x6a],
  v128Load: (offset: number) => [0xfd, 0x00, ALIGNED_TO_16, ...unsigned(offset)],
  v128Store: [0xfd, 0x0b, ALIGNED_TO_16, 0],
  v128Xor: [0xfd, 0x51],
};

/** Returns the code of {@link Kernel.addWords}. Operands precede their instruction. */
function assembleAddWords(): number[] {
  const [source, target, end] = [0, 1, 2];
  const load = (
    local: number,
    words: number,
  ) => [op.localGet(local), op.v128Load(words * WORD_BYTES)];
  const advance = (
    local: number,
  ) => [op.localGet(local), op.i32Const(WORD_BYTES), op.i32Add, op.localSet(local)];
  const sum = [load(target, 0), LOWER_EXPONENTS.map((words) => [load(source, words), op.v128Xor])];
  const storeSum = [op.localGet(target), sum, op.v128Store];
  const repeatUntilEnd = [op.localGet(target), op.localGet(end), op.i32LtU, op.brIf(0)];
  return [op.loop, storeSum, advance(source), advance(target), repeatUntilEnd, op.end].flat(6);
}

/** Returns a module that exports one page of `memory`, and the code as `addWords`. */
function assembleModule(code: readonly number[]): Uint8Array<ArrayBuffer> {
  const sized = (bytes: readonly number[]) => [...unsigned(bytes.length), ...bytes];
  const section = (
    id: number,
    ...items: number[][]
  ) => [id, ...sized([items.length, ...items.flat()])];
  const exported = (name: string, kind: number) => [...sized([...utf8(name)]), kind, 0];
  const [functionType, i32] = [0x60, 0x7f];
  const [functionKind, memoryKind] = [0, 2];
  const [noLocals, noMaximum] = [0, 0];
  const magicAndVersion = [...utf8("\0asm"), 1, 0, 0, 0];
  const types = section(1, [functionType, ...sized([i32, i32, i32]), ...sized([])]);
  const functions = section(3, [0]);
  const memories = section(5, [noMaximum, 1]);
  const exports = section(7, exported("addWords", functionKind), exported("memory", memoryKind));
  const bodies = section(10, sized([noLocals, ...code, ...op.end]));
  return new Uint8Array([magicAndVersion, types, functions, memories, exports, bodies].flat());
}
