import type { JSX } from 'preact';
import type { View } from '#api';
import { views } from '../cluster-state';
import { countText } from '../display';
import { link } from '../route';
import { kindOf } from '../view-kind';
import { FollowedNotice } from './intakes';
import { StreamNotices } from './stream-notices';
import { Sources } from './view-sources';

type Tab = 'entries' | 'snapshots' | 'dead-letters';

/** Names what a view may fail to compute: the events of a topic, the rows of a table, or both. */
const leftOutTitle = ({ derived }: View): string => {
  const kinds = new Set(derived?.sources.map(({ kind }) => kind) ?? ['events']);
  return kinds.size > 1 ? 'Left out' : kinds.has('table') ? 'Left-out rows' : 'Skipped events';
};

const KIND_TEXTS = { projection: 'A projection of', derived: 'A derived view of', stream: 'A stream from' };

/** Shows the title of a view's pages, with links to those that its kind has. */
export const ViewTabs = ({ name, shown }: { name: string; shown: Tab }): JSX.Element => {
  const view = views.value?.find((each) => each.view === name);
  const kind = view && kindOf(view);
  const tab = (id: Tab, title: string): JSX.Element => (
    <a
      href={link(id === 'entries' ? ['views', name] : ['views', name, id])}
      aria-current={id === shown ? 'page' : undefined}
    >
      {title}
    </a>
  );
  return (
    <>
      <header class="title">
        <h1>
          <a href={link(['views'])}>Views</a> / {name}
        </h1>
        <nav aria-label="Of this view">
          {tab('entries', 'Entries')}
          {view && !view.derived && <a href={link(['topics', view.topic])}>Log</a>}
          {view?.kind === 'projection' &&
            tab('dead-letters', leftOutTitle(view) + (view.deadLetters ? ` (${countText(view.deadLetters)})` : ''))}
          {view && !view.derived && tab('snapshots', 'Snapshots')}
          {(kind === 'map' || view?.archive) && <a href={link(['archive'], { view: name })}>Archive</a>}
        </nav>
      </header>
      {view && kind && kind !== 'map' && (
        <div class="sources">
          <span class="muted">{KIND_TEXTS[kind]}</span> <Sources view={view} />
        </div>
      )}
      <FollowedNotice topic={name} />
      {view && <StreamNotices of={view} />}
    </>
  );
};
