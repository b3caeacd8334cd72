import { signal } from '@preact/signals';
import type { CSSProperties, ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

/** On a narrow screen a row has two lines (small-screens.css). */
const narrow = matchMedia('(max-width: 600px)');
const heightNow = (): number => (narrow.matches ? 46 : 28);
/** The height of a row, in pixels. */
export const rowHeight = signal(heightNow());
narrow.addEventListener('change', () => (rowHeight.value = heightNow()));

/** Rows rendered above and below the visible ones. */
const SPARE = 6;

/** Makes only one row a tab stop, so that Tab leads on to the panel. `j`, `k` and the arrow keys move between rows. */
export const tabIndexOf = (isOpen: boolean, anyOpen: boolean, index: number): number =>
  isOpen || (!anyOpen && index === 0) ? 0 : -1;

export type RowsColumn = readonly [title: ComponentChildren, className: string, style?: CSSProperties];

/** Shows a long table, and renders only its visible rows. */
export const Rows = <T,>({
  name,
  columns,
  isWide = false,
  rows,
  row,
  onEnd,
  onScroll,
  children,
}: {
  name: string;
  columns: readonly RowsColumn[];
  /** Whether the columns keep their widths, so that the table scrolls sideways. */
  isWide?: boolean;
  rows: readonly T[];
  /** Renders an element with `role="row"`. */
  row: (item: T, index: number) => JSX.Element;
  /** Is called when the last rows become visible. */
  onEnd?: () => void;
  /** Is called with the scroll position in pixels. */
  onScroll?: (top: number) => void;
  /** Content below the last row. */
  children?: ComponentChildren;
}): JSX.Element => {
  const element = useRef<HTMLDivElement>(null);
  const [view, setView] = useState({ top: 0, height: 600 });
  const measure = (): void => {
    const { scrollTop = 0, clientHeight = 600 } = element.current ?? {};
    setView((old) =>
      old.top === scrollTop && old.height === clientHeight ? old : { top: scrollTop, height: clientHeight },
    );
  };
  useEffect(() => {
    const observer = new ResizeObserver(measure);
    observer.observe(element.current!);
    return () => observer.disconnect();
  }, []);
  const first = Math.max(0, Math.floor(view.top / rowHeight.value) - SPARE);
  const last = Math.min(rows.length, Math.ceil((view.top + view.height) / rowHeight.value) + SPARE);
  const atEnd = last === rows.length;
  useEffect(() => {
    if (atEnd) onEnd?.();
  }, [atEnd, rows.length]);
  return (
    <div
      class={isWide ? 'rows grid' : 'rows'}
      ref={element}
      role="region"
      aria-label={name}
      tabIndex={0}
      onScroll={() => {
        measure();
        onScroll?.(element.current!.scrollTop);
      }}
    >
      <div role="table" aria-label={name} aria-rowcount={rows.length + 1}>
        <div role="rowgroup" class="head">
          <div role="row">
            {columns.map(([title, kind, style], i) => (
              <span role="columnheader" class={kind} style={style} key={i}>
                {title}
              </span>
            ))}
          </div>
        </div>
        <div role="rowgroup" style={{ height: `${rows.length * rowHeight.value}px`, position: 'relative' }}>
          <div style={{ transform: `translateY(${first * rowHeight.value}px)` }} role="presentation">
            {rows.slice(first, last).map((item, i) => row(item, first + i))}
          </div>
        </div>
      </div>
      {children}
    </div>
  );
};
