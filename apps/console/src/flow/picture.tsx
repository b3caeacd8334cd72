import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { countText, figureText, sizeText } from '../display';
import { lagText } from '../intake-texts';
import { State } from '../parts/basics';
import { link } from '../route';
import { arrowId, isRelation, type Arrow, type Box, type Graph } from './graph';
import { layoutOf, type Point, type Room, type Size } from './layout';

/** The least size. No figure and no trouble changes a box's size, so none moves a box. It is also in flow.css. */
const BOX: Size = { width: 172, height: 70 };

/** Offsets per second. It is `measuring` until a second sample has come, and null if the offsets are unknown. */
type Rate = number | 'measuring' | null;
export type RateOf = (id: string) => Rate;

export const elementIdOf = (id: string): string => `box-${encodeURIComponent(id)}`;

const placed = ({ x, y }: Point): Record<string, string> => ({ left: `${x}px`, top: `${y}px` });

/** Returns the lines of a relation's label, or undefined for an arrow of data. */
const relationLines = ({ fields, onDelete }: Arrow): string[] | undefined =>
  fields && [fields.join(', '), onDelete ? `onDelete: ${onDelete}` : 'in PostgreSQL'];

const arrowText = (arrow: Arrow): string =>
  relationLines(arrow)?.join(', ') ?? `${arrow.label}${arrow.lag === undefined ? '' : `, lag ${countText(arrow.lag)}`}`;

/** Says in words what the arrows of each box show, by the id of the box. */
const neighbourTexts = ({ boxes, arrows }: Graph): Map<string, string> => {
  const names = new Map(boxes.map(({ id, kind, name }) => [id, `${kind} ${name}`]));
  const texts = new Map<string, string>();
  const [relations, flows] = [arrows.filter(isRelation), arrows.filter((arrow) => !isRelation(arrow))];
  for (const [word, own, other, listed] of [
    ['From', 'to', 'from', flows],
    ['To', 'from', 'to', flows],
    ['Belongs to', 'to', 'from', relations],
    ['Parent of', 'from', 'to', relations],
  ] as const) {
    const lists = new Map<string, string>();
    for (const arrow of listed) {
      const item = `${names.get(arrow[other])}${arrow.label === null ? '' : ` (${arrowText(arrow)})`}`;
      lists.set(arrow[own], lists.has(arrow[own]) ? `${lists.get(arrow[own])}, ${item}` : item);
    }
    for (const [id, list] of lists) texts.set(id, `${texts.get(id) ?? ''} ${word} ${list}.`.trim());
  }
  return texts;
};

const figuresText = (lag: Box['lag'], rate: Rate): string => {
  const rateText = typeof rate === 'number' ? `${figureText(rate)}/s` : rate ? 'measuring…' : 'rate unknown';
  if (lag === null) return rateText;
  if (lag.offsets === null) return rate === null ? 'lag and rate unknown' : `lag unknown · ${rateText}`;
  return `lag ${lag.isPartial ? '≥ ' : ''}${figureText(lag.offsets)} · ${rateText}`;
};

const sourceFiguresText = (intake: Box['intake']): string => {
  const { lagMs = null, retainedBytes = null } = intake ?? {};
  return `lag ${lagMs === null ? 'unknown' : lagText(lagMs)}${retainedBytes === null ? '' : ` · retains ${sizeText(retainedBytes)}`}`;
};

const BoxItem = ({
  box: { id, kind, name, path, lag, lagMs, intake, troubles },
  rate,
  neighbours,
  corner,
  width,
}: {
  box: Box;
  rate: Rate;
  neighbours: string | undefined;
  corner?: Point;
  width?: number;
}): JSX.Element => {
  const worst = troubles.at(0);
  const ofOthers = lagMs === undefined ? figuresText(lag, rate) : `lag ${lagText(lagMs)}`;
  const figures = kind === 'source' ? sourceFiguresText(intake) : ofOthers;
  return (
    <li
      id={elementIdOf(id)}
      class={`box ${worst?.is ?? ''}`}
      data-kind={kind}
      style={corner && { ...placed(corner), width: `${width}px` }}
    >
      <a data-row href={link(path)} title={intake?.label ?? name}>
        <small>{kind}</small> <bdi>{name}</bdi>
      </a>
      <span class="figures">{figures}</span>{' '}
      {worst && (
        <State is={worst.is}>
          {worst.title}
          {troubles.length > 1 && ` +${troubles.length - 1}`}
        </State>
      )}{' '}
      {neighbours && <span class={corner ? 'unseen' : 'neighbours'}>{neighbours}</span>}
    </li>
  );
};

/** Shows boxes in rows, with their arrows in words. */
export const Boxes = ({ of: graph, rateOf }: { of: Graph; rateOf: RateOf }): JSX.Element => {
  const texts = neighbourTexts(graph);
  return (
    <ul class="boxes">
      {graph.boxes.map((box) => (
        <BoxItem key={box.id} box={box} rate={rateOf(box.id)} neighbours={texts.get(box.id)} />
      ))}
    </ul>
  );
};

/** Defines the head of all arrows, and the fork with which a relation ends at its many rows. */
export const ArrowHead = (): JSX.Element => (
  <svg class="unseen" aria-hidden="true">
    <marker id="arrow-head" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
      <path d="M0,0 8,4 0,8z" />
    </marker>
    <marker id="many-rows" viewBox="0 0 8 10" refX="8" refY="5" markerWidth="8" markerHeight="10" orient="auto">
      <path d="M8,0.5 0,5 8,9.5M0,5H8" />
    </marker>
  </svg>
);

/** Draws a connected graph. The boxes are a list of links in the order of the flow, and screen readers get the arrows in words. */
export const Picture = ({ of: graph, rateOf, room }: { of: Graph; rateOf: RateOf; room: Room }): JSX.Element => {
  const shape = graph.arrows.map(arrowId).join();
  const { width, height, boxWidth, corners, lines } = useMemo(
    () => layoutOf(graph, BOX, room),
    [shape, room.width, room.isShared],
  );
  const boxes = new Map(graph.boxes.map((box) => [box.id, box]));
  const texts = neighbourTexts(graph);
  return (
    <div class="picture" style={{ width: `${width}px`, height: `${height}px` }}>
      <svg width={width} height={height} aria-hidden="true">
        {graph.arrows.map((arrow) => (
          <path key={arrowId(arrow)} class={arrow.label ?? ''} d={lines.get(arrowId(arrow))!.path} />
        ))}
      </svg>
      {graph.arrows.map((arrow) => {
        const { middle } = lines.get(arrowId(arrow))!;
        return (
          middle && (
            <span
              key={arrowId(arrow)}
              class={`label ${arrow.label}`}
              title={arrow.fields?.join(', ')}
              aria-hidden="true"
              style={placed(middle)}
            >
              {relationLines(arrow)?.join('\n') ?? arrow.label}
              {arrow.lag !== undefined && `\nlag ${figureText(arrow.lag)}`}
            </span>
          )
        );
      })}
      <ul>
        {[...corners].map(([id, corner]) => (
          <BoxItem
            key={id}
            box={boxes.get(id)!}
            rate={rateOf(id)}
            neighbours={texts.get(id)}
            corner={corner}
            width={boxWidth}
          />
        ))}
      </ul>
    </div>
  );
};
