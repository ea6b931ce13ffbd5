// The part of `preact.js` that the pages use, for the type checker.

export type View = unknown;
export function html(strings: TemplateStringsArray, ...values: unknown[]): View;
export function render(view: View, parent: Element): void;
export function useState<T>(first: T | (() => T)): [T, (next: T | ((old: T) => T)) => void];
export function useEffect(effect: () => unknown, inputs?: unknown[]): void;
export function useRef<T>(first: T): { current: T };
