import { signal } from '@preact/signals';
import { bytesOnly, sizeOfBase64, type ShownValue } from './bytes';
import { collectionOf } from './collections';
import { countText } from './counts';
import { textOf } from './exact-json';
import { timeOf } from './time-field';

/** Whether times are shown in UTC rather than in the browser's time zone. */
export const inUtc = signal(localStorage.getItem('time') !== 'local');

const twoDigits = (n: number): string => String(n).padStart(2, '0');

const parts = (ms: number): { day: string; time: string } => {
  const date = new Date(ms);
  const shifted = inUtc.value ? date : new Date(ms - date.getTimezoneOffset() * 60_000);
  const [day, time] = shifted.toISOString().split('T');
  return { day, time: time.slice(0, -1) };
};

export const timeText = (ms: number): string => parts(ms).time;
export const dateText = (ms: number): string => {
  const { day, time } = parts(ms);
  return `${day} ${time}`;
};

export const typedTime = (text: string): string => timeOf(text, { inUtc: inUtc.value, today: parts(Date.now()).day });

export { countText };
const smallFigures = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const largeFigures = new Intl.NumberFormat('en', { maximumSignificantDigits: 3, notation: 'compact' });
/** Formats a measured value in at most five characters: `0.42`, `1,204`, `12.8K`. */
export const figureText = (value: number): string => {
  if (value < 100) return smallFigures.format(value);
  return value < 10_000 ? countText(Math.round(value)) : largeFigures.format(value);
};

export const sizeText = (bytes: number): string => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let size = bytes;
  let unit = 0;
  for (; size >= 1024 && unit < units.length - 1; unit++) size /= 1024;
  return `${unit === 0 || size >= 100 ? Math.round(size) : size.toFixed(1)} ${units[unit]}`;
};

/** Formats a duration: `0:27`, `3 h 20 min`, `12 days`. */
export const spanText = (ms: number): string => {
  const seconds = Math.max(0, Math.ceil(ms / 1000));
  if (seconds < 3600) return `${Math.floor(seconds / 60)}:${twoDigits(seconds % 60)}`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
  return `${Math.floor(seconds / 86_400)} days`;
};

/** Characters of a value in a row of a list. */
const ROW_TEXT = 240;

/** Formats a value on one line. A collection is described by its type and size. */
export const valueLine = (item: ShownValue): string => {
  const bytes = bytesOnly(item);
  const collection = collectionOf(item.contentType);
  if (collection !== null)
    return `${collection.name} of ${sizeText(bytes === undefined ? new Blob([String(item.value)]).size : sizeOfBase64(bytes))}`;
  if (bytes !== undefined) return `${sizeText(sizeOfBase64(bytes))} of bytes`;
  const { value } = item;
  const text = typeof value === 'string' ? value.slice(0, ROW_TEXT) : textOf(value).slice(0, ROW_TEXT);
  return text.replace(/\s+/g, ' ');
};
