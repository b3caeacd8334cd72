import type { Followed } from '#api';
import { countText } from './counts';

const SOURCE_NAMES: Readonly<Record<string, string>> = { postgres: 'PostgreSQL', kafka: 'Kafka' };

export const sourceName = (source: string): string => SOURCE_NAMES[source] ?? source;

/** Returns how far a copy has got. The estimate of all rows may be old, so the result is null once the copy has passed it. */
export const percentCopied = ({ rowsCopied, rowsEstimate }: Followed): number | null =>
  rowsEstimate === null || rowsEstimate <= rowsCopied ? null : Math.floor((100 * rowsCopied) / rowsEstimate);

export const copiedText = (followed: Followed): string =>
  `${countText(followed.rowsCopied)}${percentCopied(followed) === null ? '' : ` of about ${countText(followed.rowsEstimate!)}`} rows`;

export const lagText = (ms: number): string => {
  if (ms < 10_000) return `${Math.round(ms / 100) / 10} s`;
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / 3_600_000)} h`;
};
