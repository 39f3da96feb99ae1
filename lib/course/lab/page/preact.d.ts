/**
 * This file declares the parts of Preact that the page uses. The package's own types pull in the
 * DOM types, which would change the types of the rest of the program.
 */

/** The result of rendering a component. */
export interface VNode {
  readonly type: unknown;
  readonly key: unknown;
}

export type ComponentChildren = VNode | string | number | null | ComponentChildren[];

export abstract class Component<Props = object, State = object> {
  readonly props: Props;
  state: State;
  constructor(props: Props);
  setState(state: Partial<State>): void;
  componentDidMount?(): void;
  componentDidUpdate?(): void;
  shouldComponentUpdate?(props: Props): boolean;
  abstract render(): ComponentChildren;
}

export function h(type: unknown, props: object | null, ...children: ComponentChildren[]): VNode;

/** Renders into an element of the page. */
export function render(node: VNode, parent: object): void;
