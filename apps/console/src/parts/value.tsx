import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { bytesOnly, sizeOfBase64, type ShownValue } from '../bytes';
import { sizeText } from '../display';
import { textOf } from '../exact-json';

/** Characters of a large value that are shown until the user expands it. */
const SHOWN = 4096;

const hexOf = (base64: string): string => {
  const bytes = atob(base64.slice(0, Math.ceil(SHOWN / 4) * 4));
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, SHOWN / 4); at += 16) {
    const line = Array.from(bytes.slice(at, at + 16));
    const hex = line.map((char) => char.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
    lines.push(
      `${at.toString(16).padStart(6, '0')}  ${hex.padEnd(47)}  ${line.join('').replace(/[^\x20-\x7e]/g, '·')}`,
    );
  }
  return lines.join('\n');
};

export const prettyText = (item: ShownValue): string => {
  const bytes = bytesOnly(item);
  if (bytes !== undefined) return hexOf(bytes);
  return typeof item.value === 'string' ? item.value : textOf(item.value, 2);
};

/** Shows a value as text, as JSON with every digit, or as hex. A long value is cut; a text can then be expanded. */
export const Value = ({ of: item, name = 'Value' }: { of: ShownValue; name?: string }): JSX.Element => {
  const [isExpanded, setExpanded] = useState(false);
  if (item.value === null) return <p class="muted">No value: this record deletes its key.</p>;
  const text = prettyText(item);
  const bytes = bytesOnly(item);
  const size = bytes === undefined ? text.length : sizeOfBase64(bytes);
  const isCut = !isExpanded && size > SHOWN;
  return (
    <>
      <pre class="value" tabIndex={0} aria-label={name}>
        {isCut ? text.slice(0, SHOWN) : text}
      </pre>
      {isCut && (
        <p>
          {sizeText(size)}, the beginning is shown.{' '}
          {bytes === undefined && (
            <button type="button" onClick={() => setExpanded(true)}>
              Show all of it
            </button>
          )}
        </p>
      )}
    </>
  );
};
