import { median, type Benchmark, type Contender, type PeerName, type Sample } from './bench.js';

/** One side of a benchmark: medians over its runs. */
export interface Side {
  /** The contender, with what it syncs. */
  readonly description: string;
  readonly median: number;
  readonly min: number;
  readonly max: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  /** CPU µs per operation, by process. */
  readonly cpuUs: Readonly<Record<string, number>>;
  readonly also: Readonly<Record<string, number>>;
  readonly parts: NonNullable<Sample['parts']>;
}

/** One case of one benchmark, in the form of the JSON output. */
export interface CaseResult {
  readonly name: string;
  readonly case: string;
  readonly unit: string;
  readonly higherIsBetter: boolean;
  /** Medians of the runs. */
  readonly ours: number;
  readonly peer: number | null;
  readonly peerName: PeerName | null;
  /** The median of ours / peer over the pairs of runs. For latencies a ratio below 1 is better. */
  readonly ratio: number | null;
  /** The same ratio for each figure of each part that both sides have. */
  readonly partRatios: Side['parts'];
  readonly runs: readonly { readonly ours: Sample; readonly peer: Sample | null }[];
  readonly details: { readonly ours: Side; readonly peer: Side | null };
}

type Run = CaseResult['runs'][number];

const sideOf = (contender: Contender, samples: readonly Sample[]): Side => {
  const values = samples.map((sample) => sample.value);
  const of = (pick: (sample: Sample) => number | undefined): number | null => {
    const picked = samples.map(pick).filter((value): value is number => value !== undefined);
    return picked.length > 0 ? median(picked) : null;
  };
  const each = (figuresOf: (sample: Sample) => Sample['also']): Record<string, number> =>
    Object.fromEntries(
      Object.keys(figuresOf(samples[0]) ?? {}).map((name) => [name, of((sample) => figuresOf(sample)?.[name]) ?? 0]),
    );
  return {
    description: contender.description,
    median: median(values),
    min: Math.min(...values),
    max: Math.max(...values),
    p50Ms: of((sample) => sample.p50Ms),
    p99Ms: of((sample) => sample.p99Ms),
    cpuUs: each(({ cpuUs }) => cpuUs),
    also: each(({ also }) => also),
    parts: Object.fromEntries(
      Object.keys(samples[0].parts ?? {}).map((name) => [name, each(({ parts }) => parts?.[name])]),
    ),
  };
};

const partRatiosOf = (peer: Side, runs: readonly Run[]): Side['parts'] => {
  const ratios: Record<string, Record<string, number>> = {};
  for (const [part, figures] of Object.entries(runs[0].ours.parts ?? {}))
    for (const name of Object.keys(figures)) {
      if (peer.parts[part]?.[name] === undefined) continue;
      const of = (sample: Sample | null): number => sample?.parts?.[part]?.[name] ?? Number.NaN;
      ratios[part] = { ...ratios[part], [name]: median(runs.map((run) => of(run.ours) / of(run.peer))) };
    }
  return ratios;
};

/** The result of `runs` pairs of runs. */
export const resultOf = (
  benchmark: Benchmark,
  which: string,
  sides: { readonly ours: Contender; readonly peer: Contender | null; readonly peerName: PeerName | null },
  runs: readonly Run[],
): CaseResult => {
  const ours = sideOf(
    sides.ours,
    runs.map((run) => run.ours),
  );
  const peer =
    sides.peer &&
    sideOf(
      sides.peer,
      runs.map((run) => run.peer!),
    );
  return {
    name: benchmark.name,
    case: which,
    unit: sides.ours.unit ?? benchmark.unit,
    higherIsBetter: benchmark.higherIsBetter,
    ours: ours.median,
    peer: peer?.median ?? null,
    peerName: peer ? sides.peerName : null,
    ratio: peer ? median(runs.map((run) => run.ours.value / run.peer!.value)) : null,
    partRatios: peer ? partRatiosOf(peer, runs) : {},
    runs,
    details: { ours, peer },
  };
};

const figure = (value: number): string =>
  Math.abs(value) >= 1000 ? Math.round(value).toLocaleString('en-US') : value.toPrecision(3);

const listOf = (figures: Side['also']): string =>
  Object.entries(figures)
    .map(([name, value]) => `${name} ${figure(value)}`)
    .join(', ');

const lineOf = (side: Side, unit: string): string => {
  const parts = [
    `  ${side.description.padEnd(40)} ${figure(side.median).padStart(12)} ${unit}  (${figure(side.min)} … ${figure(side.max)})`,
  ];
  if (side.p50Ms !== null)
    parts.push(`p50 ${figure(side.p50Ms)} ms  p99 ${side.p99Ms === null ? '–' : figure(side.p99Ms)} ms`);
  const cpu = Object.entries(side.cpuUs).map(
    ([process, us]) => `${process} ${us < 10 ? us.toFixed(2) : us.toFixed(1)}`,
  );
  if (cpu.length > 0) parts.push(`CPU µs/op: ${cpu.join(', ')}`);
  if (Object.keys(side.also).length > 0) parts.push(listOf(side.also));
  return parts.join('  ');
};

const PART_NAME_WIDTH_MIN = 4;

/** Has a line for each of our parts. If the peer has parts too, each figure gets a line with both sides and their ratio. */
const partLinesOf = ({ details: { ours, peer }, partRatios, peerName }: CaseResult): string[] => {
  const parts = Object.entries(ours.parts);
  const widthOf = (names: readonly string[]): number =>
    Math.max(PART_NAME_WIDTH_MIN, ...names.map(({ length }) => length));
  if (Object.keys(partRatios).length === 0) {
    const width = widthOf(Object.keys(ours.parts));
    return parts.map(([part, figures]) => `    ${part.padEnd(width)} ${listOf(figures)}`);
  }
  const cellOf = (value: number | undefined): string => (value === undefined ? '–' : figure(value));
  const rows = parts.flatMap(([part, figures]) =>
    Object.entries(figures).map(([name, value]) => [
      `${part}, ${name}`,
      ...[value, peer?.parts[part]?.[name], partRatios[part]?.[name]].map(cellOf),
    ]),
  );
  const width = widthOf(rows.map(([title]) => title));
  return [['', 'ours', String(peerName), 'ratio'], ...rows].map(
    ([title, ...cells]) => `    ${title.padEnd(width)}${cells.map((cell) => cell.padStart(10)).join('')}`,
  );
};

/** Formats a case as lines of text. */
export const tableOf = (result: CaseResult): string => {
  const { ours, peer } = result.details;
  const lines = [`${result.name}${result.case ? ` ${result.case}` : ''}`, lineOf(ours, result.unit)];
  if (peer) lines.push(lineOf(peer, result.unit));
  lines.push(...partLinesOf(result));
  if (result.ratio !== null)
    lines.push(`  ratio ours / peer, median of ${result.runs.length} pairs: ${result.ratio.toFixed(2)}`);
  return lines.join('\n');
};

/** One benchmark gives the fields of its first case, and all its cases if it has several; several benchmarks give a list. */
export const jsonOf = (results: readonly CaseResult[], about: Readonly<Record<string, unknown>>): string => {
  const names = [...new Set(results.map((result) => result.name))];
  const objects = names.map((name) => {
    const cases = results.filter((result) => result.name === name);
    return cases.length === 1 ? cases[0] : { ...cases[0], cases };
  });
  return JSON.stringify(objects.length === 1 ? { ...objects[0], ...about } : { results: objects, ...about }, null, 2);
};
