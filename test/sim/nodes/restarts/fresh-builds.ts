import { asLogTime } from '#kernel';
import type { SortedBytes } from '#maps';
import { Dataflow, Indexes, type InPlacePartition, type IndexedTable, type Work } from '#views';
import type { RunningView } from '../../../../apps/materializer/src/derived/running-view.js';

const ROWS_MAX = 1e6;
const SHOWN_CHARS = 200;

const finish = (work: Work): void => void Array.from(work);

const itemsOf = (set: SortedBytes): string[] => {
  const items: string[] = [];
  set.walk('', (item) => items.push(item) > 0);
  return items;
};

const linesOfIndexes = ({ all }: Indexes): string[] =>
  all.flatMap(({ items, unlisted, listRows }, i) =>
    [...itemsOf(items), ...itemsOf(unlisted), `lists ${listRows.join()}`].map((item) => `index ${i}: ${item}`),
  );

const linesOfView = ({ result, deadRows, inputs }: Dataflow): string[] => [
  ...[...result.partitions.values()].flatMap((table) => [
    ...table.map
      .scanStored(
        { from: 0, limit: ROWS_MAX, time: table.logTime },
        ({ key, valueText }) => `row ${key.toString()}: ${valueText}`,
      )
      .items.sort(),
    ...table.allIndexes.flatMap(linesOfIndexes),
  ]),
  ...itemsOf(deadRows.order).map((item) => `left-out row ${item}`),
  ...inputs.flatMap(({ expiries }) => itemsOf(expiries.items).map((item) => `expiry ${item}`)),
];

const differenceOf = (got: readonly string[], fresh: readonly string[]): string | null => {
  const at = [...got, ''].findIndex((line, i) => line !== (fresh[i] ?? ''));
  const shown = (line = 'nothing'): string => JSON.stringify(line.slice(0, SHOWN_CHARS));
  return at < 0 ? null : `${shown(got[at])} where a fresh build has ${shown(fresh[at])}`;
};

/** Whether the view has published all that its sources have, so that a build from them must give the same state. */
export const isAtItsSources = ({ isIdle, dataflow, stored }: RunningView): boolean =>
  isIdle &&
  dataflow.isReadable &&
  stored.readers.every(
    ({ hosted, input, isLost, hasWork }) =>
      !isLost && !hasWork && !hosted!.backlog.isWithinStep && hosted!.view.offset === input.publishedOffset,
  );

/** Builds the view again within this call, at the offsets and times of its inputs. Returns the first difference, or null. */
export const differenceOfView = ({ dataflow, stored }: RunningView): string | null => {
  const fresh = new Dataflow(dataflow.plan, dataflow.layout);
  const detachments = stored.readers.map(({ hosted, input: { sourceId, offset, time } }, i) => {
    const input = fresh.inputs[i] as InPlacePartition;
    const detach = input.attach(hosted!.view, { isProjection: hosted!.projection !== null, memory: { bytes: 0 } });
    while (!input.isLoaded) {
      input.cut({ view: sourceId, offset, commitOffset: offset, logTime: asLogTime(time) });
      finish(fresh.apply(input.applyNext()));
    }
    return detach;
  });
  finish(fresh.publish());
  for (const detach of detachments) detach();
  return differenceOf(linesOfView(dataflow), linesOfView(fresh));
};

/** Builds the indexes again within this call. Returns the first difference, or null. */
export const differenceOfIndexes = (table: IndexedTable, indexes: Indexes): string | null => {
  const fresh = new Indexes(table, indexes.rule);
  while (fresh.isBuilding) fresh.buildStep();
  fresh.close();
  return differenceOf(linesOfIndexes(indexes), linesOfIndexes(fresh));
};
