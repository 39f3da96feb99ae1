/**
 * This module exports Preact with the local type declarations in preact.d.ts, and the `html`
 * template tag for markup.
 */

import htm from "htm";
// @ts-types="./preact.d.ts"
import { Component, h, render } from "preact";
import type { ComponentChildren, VNode } from "./preact.d.ts";

export { Component, type ComponentChildren, render, type VNode };

type Tag = (strings: TemplateStringsArray, ...values: unknown[]) => VNode;

export const html: Tag = (htm as unknown as { bind(make: typeof h): Tag }).bind(h);

interface MemoProps {
  /** A value that changes whenever the content changes. */
  readonly contentKey: string;
  readonly render: () => ComponentChildren;
}

/**
 * Renders its content again only when `contentKey` changes. In most frames only the messages move.
 */
export class Memo extends Component<MemoProps> {
  override shouldComponentUpdate({ contentKey }: MemoProps): boolean {
    return contentKey !== this.props.contentKey;
  }

  override render(): ComponentChildren {
    return this.props.render();
  }
}
