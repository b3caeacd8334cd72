import { effect, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { cluster, problems, topics, views } from '../cluster-state';
import { countOf } from '../counts';
import { graphOf, type Box } from '../flow/graph';
import { ArrowHead, Boxes, Picture } from '../flow/picture';
import { Rates, positionsOf, positionsOfGroups } from '../flow/rates';
import { around, partsOf } from '../flow/subgraphs';
import { useLoaded } from '../loaded';
import { ErrorNotice, Problems } from '../parts/basics';
import { go, link, linkWith, route } from '../route';
import { useGroups } from './groups';
import '../style/flow.css';

/** A part with more boxes is listed, since its layout would block the page for seconds. */
const DRAWN_BOXES_MAX = 400;

const narrowScreen = matchMedia('(max-width: 600px)');
const isNarrow = signal(narrowScreen.matches);
narrowScreen.addEventListener('change', ({ matches }) => (isNarrow.value = matches));

/** Every poll is sampled, also on other pages, so that this one opens with its rates. A list that has failed gives none. */
const rates = new Rates();
effect(() => {
  const failed = problems.value;
  const positions = positionsOf((!failed.topics && topics.peek()) || [], (!failed.views && views.peek()) || []);
  rates.add(positions, performance.now());
});

const Troubles = ({ of: boxes }: { of: readonly Box[] }): JSX.Element => (
  <>
    {boxes.flatMap(({ id, kind, name, path, troubles }) =>
      troubles.map(({ is, title, detail, isListed }, i) => (
        <p key={`${i} ${id}`} class={`notice ${is}`}>
          {kind}{' '}
          <a href={link(isListed ? [...path, 'dead-letters'] : path)}>
            <bdi>{name}</bdi>
          </a>
          : <b>{title}</b> {detail}
        </p>
      )),
    )}
  </>
);

export const Flow = (): JSX.Element => {
  const library = useLoaded('layout', () => import('../flow/layout'));
  const groups = useGroups();
  const groupRates = useMemo(() => new Rates(), []);
  useMemo(
    () => groupRates.add(positionsOfGroups((!groups.problem && groups.data) || []), performance.now()),
    [groups.data, groups.problem],
  );
  const text = route.value.query.get('q') ?? '';
  const failed = problems.value;
  // A picture that was drawn before all lists had come would move when they come.
  const isLoaded = topics.value && (views.value ?? failed.views) && (groups.data ?? groups.problem);
  const graph = around(
    graphOf({ topics: topics.value ?? [], views: views.value ?? [], groups: groups.data ?? [] }),
    text,
  );
  const { parts, alone } = partsOf(graph);
  const rateOf = (id: string): number | null => rates.of(id) ?? groupRates.of(id);
  const drawing = library.data && { layoutOf: library.data.layoutOf, isDownward: isNarrow.value, rateOf };
  const ofCluster = cluster.value?.problems ?? [];
  const troubles = graph.boxes.flatMap((box) => box.troubles);
  const problemCount = troubles.filter(({ is }) => is === 'bad').length + ofCluster.length;
  return (
    <>
      <h1>Flow</h1>
      <p class="lead">
        How data move from topics to views and consumers. Rates and lags count offsets, which include a few internal
        records.
      </p>
      <div class="bar flow-bar">
        <input
          type="search"
          data-filter
          aria-label="Only what flows through"
          placeholder="Only what flows through…"
          value={text}
          onInput={({ currentTarget }) => go(linkWith({ q: currentTarget.value }), { replace: true })}
        />
        {isLoaded && problemCount > 0 && (
          <button type="button" class="danger" onClick={() => document.getElementById('flow-problems')?.focus()}>
            {countOf(problemCount, 'problem')}
          </button>
        )}
      </div>
      <ErrorNotice problem={failed.topics ?? failed.views ?? groups.problem ?? library.problem} />
      {!isLoaded && !failed.topics && <p class="end late">Reading…</p>}
      {isLoaded && graph.boxes.length === 0 && (
        <p class="empty">
          {text.trim() === '' ? (
            <>
              There is no topic yet. <a href={link(['topics'], { new: 1 })}>New topic</a>
            </>
          ) : (
            'No name contains this text.'
          )}
        </p>
      )}
      {isLoaded && (drawing ?? library.problem) && (
        <>
          <ArrowHead />
          {parts.length > 0 && (
            <div class="scroll flow" tabIndex={0} role="region" aria-label="Flow">
              {parts.map((part) =>
                drawing && part.boxes.length <= DRAWN_BOXES_MAX ? (
                  <Picture key={part.boxes[0].id} of={part} drawing={drawing} />
                ) : (
                  <div key={part.boxes[0].id}>
                    {drawing && <p class="muted">This part is too large to draw. Type a name to see its flow.</p>}
                    <Boxes of={part} rateOf={rateOf} />
                  </div>
                ),
              )}
            </div>
          )}
          {alone.boxes.length > 0 && (
            <section aria-label="Not connected">
              <h2>Not connected</h2>
              <Boxes of={alone} rateOf={rateOf} />
            </section>
          )}
          {troubles.length + ofCluster.length > 0 && (
            <section id="flow-problems" class="troubles" tabIndex={-1} aria-label="Problems">
              <h2>Problems</h2>
              <Troubles of={graph.boxes} />
              <Problems of={ofCluster} />
            </section>
          )}
        </>
      )}
    </>
  );
};
