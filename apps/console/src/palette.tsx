import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { keyOfText } from './bytes';
import { topics, views } from './cluster-state';
import { Dialog } from './parts/basics';
import { go, link } from './route';

const SHOWN = 12;

export const PAGES: readonly (readonly [string, readonly string[]])[] = [
  ['Overview', []],
  ['Flow', ['flow']],
  ['Topics', ['topics']],
  ['Views', ['views']],
  ['Computed', ['projections']],
  ['Groups', ['groups']],
  ['Archive', ['archive']],
  ['Cluster', ['cluster']],
  ['Releases', ['releases']],
  ['Users', ['users']],
];

/** Returns the links that match the typed text, best first. */
const placesFor = (text: string): (readonly [string, string])[] => {
  const places: (readonly [string, string])[] = [
    ...PAGES.map(([name, to]) => [name, link(to)] as const),
    ['New topic', link(['topics'], { new: 1 })],
    ...(topics.value ?? []).map(({ name }) => [`Topic ${name}`, link(['topics', name])] as const),
    ...(views.value ?? []).map(({ view }) => [`View ${view}`, link(['views', view])] as const),
  ];
  const wanted = text.trim().toLowerCase();
  const found = places.filter(([name]) => name.toLowerCase().includes(wanted));
  if (wanted === '') return found;
  const keys = (views.value ?? []).map(
    ({ view }) =>
      [`Key “${text.trim()}” in view ${view}`, link(['views', view], { key: keyOfText(text.trim()) })] as const,
  );
  const searches = (topics.value ?? []).map(
    ({ name }) =>
      [`Records with “${text.trim()}” in topic ${name}`, link(['topics', name], { q: text.trim() })] as const,
  );
  return [...found, ...keys, ...searches];
};

/** Shows the command palette: a search field that leads to any page, topic or key. */
export const Palette = ({ onClose }: { onClose: () => void }): JSX.Element => {
  const [text, setText] = useState('');
  const [at, setAt] = useState(0);
  const places = placesFor(text).slice(0, SHOWN);
  const open = (to: string): void => {
    onClose();
    go(to);
  };
  return (
    <Dialog title="Search or go to" onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const [, to] = places[at] ?? [];
          if (to !== undefined) open(to);
        }}
      >
        <input
          autofocus
          role="combobox"
          aria-expanded="true"
          aria-controls="places"
          aria-activedescendant={`place-${at}`}
          aria-label="Search or go to"
          placeholder="A page, a topic, a view, a key…"
          value={text}
          onInput={({ currentTarget }) => {
            setText(currentTarget.value);
            setAt(0);
          }}
          onKeyDown={(event) => {
            const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
            if (by === undefined) return;
            event.preventDefault();
            setAt(Math.max(0, Math.min(places.length - 1, at + by)));
          }}
        />
        <ul id="places" role="listbox" aria-label="Places">
          {places.map(([name, to], i) => (
            <li key={name} id={`place-${i}`} role="option" aria-selected={i === at} onClick={() => open(to)}>
              {name}
            </li>
          ))}
        </ul>
      </form>
    </Dialog>
  );
};
