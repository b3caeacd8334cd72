import { signal } from '@preact/signals';
import type { JSX, RefObject } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { cluster, offsetRates, problems, topics, views } from '../cluster-state';
import { graphOf, isRelation, type Box } from './graph';
import { ArrowHead, Boxes, Picture, type RateOf } from './picture';
import { Rates, positionsOfGroups } from './rates';
import { RedBoxes } from './red-boxes';
import { around, partsOf } from './subgraphs';
import { ErrorNotice } from '../parts/basics';
import { go, link, linkWith, route } from '../route';
import { useGroups } from '../pages/groups';
import '../style/flow.css';

/** A part with more boxes is listed, since its layout would block the page for seconds. */
const DRAWN_BOXES_MAX = 400;
/** The picture is laid out again when the window has changed by this many pixels. */
const WIDTH_STEP = 20;

/** A narrow screen would hide most of the picture, so it begins with the list. The width is also in small-screens.css. */
const narrowScreen = matchMedia('(max-width: 600px)');
const isNarrow = signal(narrowScreen.matches);
narrowScreen.addEventListener('change', ({ matches }) => (isNarrow.value = matches));

const Troubles = ({ of: boxes }: { of: readonly Box[] }): JSX.Element => (
  <>
    {boxes.flatMap(({ id, kind, name, path, troubles }) =>
      troubles.map(({ is, title, detail, isListed }, i) => (
        <p key={`${i} ${id}`} class={`notice ${is}`}>
          {kind}{' '}
          <a href={link(isListed ? [...path, 'dead-letters'] : path)}>
            <bdi>{name}</bdi>
          </a>
          : <b>{title}</b>
          {detail && ` · ${detail}`}
        </p>
      )),
    )}
  </>
);

/** Returns a reference for an element, and that element's width in pixels. */
const useWidth = (): readonly [RefObject<HTMLDivElement | null>, number] => {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const measure = (): void => setWidth(Math.floor(element.current!.clientWidth / WIDTH_STEP) * WIDTH_STEP);
    const observer = new ResizeObserver(measure);
    observer.observe(element.current!);
    measure();
    return () => observer.disconnect();
  }, []);
  return [element, width];
};

export const FlowChart = (): JSX.Element => {
  const [bar, width] = useWidth();
  const groups = useGroups();
  const groupRates = useMemo(() => new Rates(), []);
  useMemo(
    () => groupRates.add(positionsOfGroups((!groups.problem && groups.data) || []), performance.now()),
    [groups.data, groups.problem],
  );
  const text = route.value.query.get('q') ?? '';
  const failed = problems.value;
  const failedLists = [failed.topics && 'topics', failed.views && 'views', groups.problem && 'consumer groups'].filter(
    Boolean,
  );
  // A picture that was drawn before all lists had come would move when they come.
  const isLoaded = width > 0 && topics.value && (views.value ?? failed.views) && (groups.data ?? groups.problem);
  const graph = around(
    graphOf({
      topics: topics.value ?? [],
      views: views.value ?? [],
      groups: groups.data ?? [],
      problems: cluster.value?.problems ?? [],
      intakes: cluster.value?.intakes,
      outlets: cluster.value?.outlets,
    }),
    text,
  );
  const { parts, alone } = partsOf(graph);
  const rateOf: RateOf = (id) =>
    offsetRates.of(id) ?? groupRates.of(id) ?? (offsetRates.has(id) || groupRates.has(id) ? 'measuring' : null);
  const { query } = route.value;
  const isList = query.has('list') || (isNarrow.value && !query.has('picture'));
  const troubles = graph.boxes.flatMap((box) => box.troubles);
  return (
    <>
      <div class="bar flow-bar" ref={bar}>
        <input
          type="search"
          data-filter
          aria-label="Only what flows through"
          placeholder="Only what flows through…"
          value={text}
          onInput={({ currentTarget }) => go(linkWith({ q: currentTarget.value }), { replace: true })}
        />
        <button
          type="button"
          class="quiet"
          onClick={() =>
            go(linkWith({ list: isList ? null : 1, picture: isList && isNarrow.value ? 1 : null }), { replace: true })
          }
        >
          {isList ? 'As a picture' : 'As a list'}
        </button>
        {isLoaded && <RedBoxes of={graph.boxes} isList={isList} />}
      </div>
      <ErrorNotice problem={failed.topics ?? failed.views ?? groups.problem}>
        <p>The {failedLists.join(' and the ')} are missing from the picture, or out of date.</p>
      </ErrorNotice>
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
      {isLoaded && (
        <>
          <ArrowHead />
          {parts.length > 0 && (
            <div class="scroll parts" tabIndex={0} role="region" aria-label="Flow">
              {parts.map((part) => {
                const key = part.boxes[0].id;
                if (isList) return <Boxes key={key} of={part} rateOf={rateOf} />;
                if (part.boxes.length <= DRAWN_BOXES_MAX)
                  return <Picture key={key} of={part} rateOf={rateOf} room={{ width, isShared: parts.length > 1 }} />;
                return (
                  <div key={key}>
                    <p class="muted">This part is too large to draw. Type a name to see its flow.</p>
                    <Boxes of={part} rateOf={rateOf} />
                  </div>
                );
              })}
            </div>
          )}
          {!isList && graph.arrows.some(isRelation) && (
            <p class="muted">
              A dotted line is a relation, along which no data flows. Its fork is at the rows that name the parent.
            </p>
          )}
          {alone.boxes.length > 0 && (
            <section aria-label="Without arrows">
              <h2>Without arrows</h2>
              <Boxes of={alone} rateOf={rateOf} />
            </section>
          )}
          {troubles.length > 0 && (
            <section id="flow-problems" class="troubles" tabIndex={-1} aria-label="Problems">
              <h2>Problems</h2>
              <Troubles of={graph.boxes} />
            </section>
          )}
        </>
      )}
    </>
  );
};
