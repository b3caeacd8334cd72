import UPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

export interface PlotOptions {
  readonly lines: number;
  /** Formats a value for the axis. */
  text(value: number): string;
  /** Formats a time (ms since 1970) for the axis. */
  timeText(ms: number): string;
  /** Whether the figures are bytes, whose round numbers are powers of two. */
  readonly areBytes: boolean;
  /** Is called with the index of the time under the pointer, or with null when the pointer leaves. */
  onPoint(index: number | null): void;
}

export interface PlotData {
  /** Milliseconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly (readonly (number | null)[])[];
  /** Times that get a mark. */
  readonly marks: readonly number[];
}

const HEIGHT = 112;
const AXIS_WIDTH = 50;
/** Pixels of a time on the axis. */
const TIME_WIDTH = 34;
const MINUTE_STEPS = [1, 2, 5, 10, 15, 20, 30, 60].map((minutes) => minutes * 60);
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, i) => 2 ** i);

/** Returns the indexes of single values between gaps, which a line would not show. */
const lonePoints = (values: ArrayLike<number | null | undefined>): number[] =>
  Array.from(values, (value, i) =>
    (value ?? null) !== null && (values[i - 1] ?? values[i + 1] ?? null) === null ? i : -1,
  ).filter((i) => i >= 0);

/** Draws time series at the full width of an element. All plots of a page share one cursor. */
export class Plot {
  private readonly plot: UPlot;
  private readonly resized: ResizeObserver;
  private marks: readonly number[] = [];

  constructor(place: HTMLElement, { lines, text, timeText, areBytes, onPoint }: PlotOptions) {
    const style = getComputedStyle(place);
    const colour = (name: string): string => style.getPropertyValue(`--${name}`);
    const font = `11px ${style.fontFamily}`;
    const axis = { stroke: colour('muted'), font, ticks: { show: false }, grid: { stroke: colour('line'), width: 1 } };
    const colours = [colour('link'), colour('second')];
    this.plot = new UPlot(
      {
        width: place.clientWidth,
        height: HEIGHT,
        padding: [6, 4, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'page' }, points: { size: 5 } },
        scales: {
          x: { time: false },
          y: { range: (_, _least, most) => [0, most > 0 ? most * 1.1 : 1] },
        },
        axes: [
          {
            ...axis,
            size: 20,
            gap: 4,
            space: 56,
            incrs: MINUTE_STEPS,
            grid: { show: false },
            // A time at the right edge would be cut off.
            values: (plot, seconds) =>
              seconds.map((each) =>
                AXIS_WIDTH + plot.valToPos(each, 'x') > plot.width - TIME_WIDTH / 2 ? '' : timeText(each * 1000),
              ),
          },
          {
            ...axis,
            size: AXIS_WIDTH,
            gap: 4,
            space: 28,
            ...(areBytes && { incrs: POWERS_OF_TWO }),
            values: (_, values) => values.map((value) => text(value).replace('.0 ', ' ')),
          },
        ],
        series: [
          {},
          ...colours.slice(0, lines).map((stroke, i) => ({
            stroke,
            width: 1.5,
            ...(i === 0 && { fill: `color-mix(in srgb, ${stroke} 12%, transparent)` }),
            points: {
              show: false,
              size: 4,
              fill: stroke,
              filter: (plot: UPlot, series: number) => lonePoints(plot.data[series]),
            },
          })),
        ],
        hooks: {
          setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)],
          drawAxes: [(plot) => this.drawMarks(plot, colour('muted'))],
        },
      },
      [[], ...colours.slice(0, lines).map(() => [])],
      place,
    );
    this.resized = new ResizeObserver(() => this.plot.setSize({ width: place.clientWidth, height: HEIGHT }));
    this.resized.observe(place);
  }

  show({ times, lines, marks }: PlotData): void {
    this.marks = marks;
    this.plot.setData([times.map((ms) => ms / 1000), ...lines.map((values) => [...values])]);
  }

  close(): void {
    this.resized.disconnect();
    this.plot.destroy();
  }

  private drawMarks({ ctx, bbox, valToPos }: UPlot, colour: string): void {
    ctx.save();
    ctx.strokeStyle = colour;
    ctx.lineWidth = devicePixelRatio;
    ctx.setLineDash([2 * devicePixelRatio, 3 * devicePixelRatio]);
    ctx.beginPath();
    for (const mark of this.marks) {
      const x = Math.round(valToPos(mark / 1000, 'x', true));
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
    }
    ctx.stroke();
    ctx.restore();
  }
}
