/** Preact with types of its own (see preact.d.ts), and markup as tagged templates. */

import htm from "htm";
// @ts-types="./preact.d.ts"
import { Component, h, render } from "preact";
import type { ComponentChildren, VNode } from "./preact.d.ts";

export { Component, type ComponentChildren, render, type VNode };

type Tag = (strings: TemplateStringsArray, ...values: unknown[]) => VNode;

export const html: Tag = (htm as unknown as { bind(make: typeof h): Tag }).bind(h);

interface KeptProps {
  /** Changes when the content does. */
  readonly stamp: string;
  readonly render: () => ComponentChildren;
}

/** Renders its content again only when the stamp changes: most frames move messages alone. */
export class Kept extends Component<KeptProps> {
  override shouldComponentUpdate({ stamp }: KeptProps): boolean {
    return stamp !== this.props.stamp;
  }

  override render(): ComponentChildren {
    return this.props.render();
  }
}
