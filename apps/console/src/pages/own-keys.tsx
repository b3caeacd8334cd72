import type { JSX } from 'preact';
import { linkWith, route } from '../route';

/** One of the keys or prefixes to which the user's rules confine a topic or a view. */
export type OwnKeys = { readonly text: string } & (
  | { readonly key: string; readonly keyPrefix: null }
  | { readonly key: null; readonly keyPrefix: string }
);

/** Returns the keys that the page's address has chosen among the readable ones, by default the first. It is null if the user is not confined. */
export const ownKeysOf = (readableKeys: readonly string[] = []): OwnKeys | null => {
  const text = readableKeys.find((each) => each === route.value.query.get('keys')) ?? readableKeys.at(0);
  if (text === undefined) return null;
  return text.endsWith('*') ? { text, key: null, keyPrefix: text.slice(0, -1) } : { text, key: text, keyPrefix: null };
};

/** Tells a confined user which keys the page shows, and offers the others. A choice removes the parameter `overriding` from the address. */
export const OwnKeysChoice = ({
  readableKeys,
  shown,
  overriding,
}: {
  readableKeys: readonly string[] | undefined;
  /** Null while the parameter `overriding` names other keys. */
  shown: OwnKeys | null;
  overriding: string;
}): JSX.Element | null =>
  readableKeys === undefined ? null : (
    <p class="bar">
      <span class="muted">You may read these keys:</span>
      {readableKeys.map((keys) =>
        keys === shown?.text ? (
          <b key={keys} aria-current="true">
            <bdi>{keys}</bdi>
          </b>
        ) : (
          <a key={keys} href={linkWith({ keys, key: null, open: null, ...(shown === null && { [overriding]: null }) })}>
            <bdi>{keys}</bdi>
          </a>
        ),
      )}
    </p>
  );
