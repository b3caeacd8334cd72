import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { countText } from '../display';
import { Dialog } from '../parts/basics';
import { go, linkWith } from '../route';

/** The most fields that are offered at once. The search field finds the others. */
const OFFERED_MAX = 200;

const choose = (names: readonly string[]): void => go(linkWith({ columns: names.join(',') }), { replace: true });

/** Lets the user choose the fields that have columns. The choice is kept in the page's address. */
export const ColumnChoice = ({ all, shown }: { all: readonly string[]; shown: readonly string[] }): JSX.Element => {
  const [search, setSearch] = useState<string | null>(null);
  const names = [...new Set([...all, ...shown])];
  const found = names.filter((name) => name.toLowerCase().includes(search?.toLowerCase() ?? ''));
  return (
    <>
      <button type="button" class="quiet" onClick={() => setSearch('')}>
        Columns{shown.length < names.length && `: ${shown.length} of ${countText(names.length)}`}
      </button>
      {search !== null && (
        <Dialog title="Columns" onClose={() => setSearch(null)}>
          <p class="bar">
            <input
              type="search"
              class="wide"
              aria-label="Find a field"
              placeholder="Find a field…"
              onInput={({ currentTarget }) => setSearch(currentTarget.value)}
            />
            <button type="button" onClick={() => choose([])}>
              Choose for me
            </button>
          </p>
          <div class="choices">
            {found.slice(0, OFFERED_MAX).map((name) => (
              <label key={name}>
                <input
                  type="checkbox"
                  checked={shown.includes(name)}
                  disabled={shown.length === 1 && shown[0] === name}
                  onChange={({ currentTarget }) =>
                    choose(currentTarget.checked ? [...shown, name] : shown.filter((each) => each !== name))
                  }
                />{' '}
                <code>{name}</code>
              </label>
            ))}
          </div>
          {found.length > OFFERED_MAX && <p class="muted">And {countText(found.length - OFFERED_MAX)} more.</p>}
        </Dialog>
      )}
    </>
  );
};
