import { signal } from '@preact/signals';

/** The parsed URL fragment: `#/topics/orders?type=placed`. It holds all of a page's state, so that a link restores the page. */
export interface Route {
  readonly path: readonly string[];
  readonly query: URLSearchParams;
}

type Query = Readonly<Record<string, string | number | null | undefined>>;

/** A typed address may have a `%` that begins no escape. */
const decoded = (part: string): string => {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
};

const parse = (): Route => {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  return { path: path.split('/').filter(Boolean).map(decoded), query: new URLSearchParams(query) };
};

export const route = signal<Route>(parse());
addEventListener('hashchange', () => {
  route.value = parse();
});

export const link = (path: readonly (string | number)[], query: Query | URLSearchParams = {}): string => {
  const given = query instanceof URLSearchParams ? [...query] : Object.entries(query);
  const said = given.flatMap(([name, value]): [string, string][] =>
    value === null || value === undefined || value === '' ? [] : [[name, String(value)]],
  );
  const text = new URLSearchParams(said).toString();
  return `#/${path.map((part) => encodeURIComponent(part)).join('/')}${text && `?${text}`}`;
};

/** Links to this page with other parameters; null removes one. */
export const linkWith = (changes: Query): string => {
  const { path, query } = route.value;
  return link(path, { ...Object.fromEntries(query), ...changes });
};

/** Navigates. With `replace`, the current entry of the browser's history is replaced. */
export const go = (to: string, { replace = false } = {}): void => {
  if (replace) history.replaceState(null, '', to);
  else location.hash = to;
  route.value = parse();
};
