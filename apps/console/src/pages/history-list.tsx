import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { HistoryPage, Version } from '#api';
import { Problem, clockSkewMs, getJson, keyPath } from '../api';
import { countText, dateText, timeText, valueLine } from '../display';
import { ErrorNotice } from '../parts/basics';
import { link, linkWith } from '../route';

const changeText = ({ change, command, expiresAt }: Version, after: Version | undefined): string => {
  if (change === 'none') return `${command ?? 'write'}, without effect`;
  if (change === 'touch') return `${command}: another lifetime`;
  if (change === 'delete') return 'deleted';
  // A version has expired if its expiry time came before the next version or, for the newest version, before now.
  const end = after?.logTime ?? Date.now() + clockSkewMs.value;
  const over =
    expiresAt !== undefined && Date.parse(expiresAt) <= end ? `, expired ${timeText(Date.parse(expiresAt))}` : '';
  return `${command === undefined || command === 'put-if' ? 'put' : command}${over}`;
};

/** Lists the versions of an entry, newest first, with links to the entry as it was and to its record. */
export const HistoryList = ({
  view,
  entryKey,
  at,
  changed,
}: {
  view: string;
  entryKey: string;
  at: string | null;
  changed: number;
}): JSX.Element => {
  const [pages, setPages] = useState<readonly HistoryPage[]>([]);
  const [problem, setProblem] = useState<Problem | null>(null);
  const [busy, setBusy] = useState(false);
  const last = pages.at(-1);
  /** Loads pages until a version is found or the log ends. */
  const load = async (before: readonly HistoryPage[], signal?: AbortSignal): Promise<void> => {
    setBusy(true);
    try {
      let all = before;
      let found = 0;
      do {
        const cursor = all.at(-1)?.cursor;
        const path = `${keyPath(view, entryKey, '/history')}&limit=20${cursor ? `&cursor=${cursor}` : ''}`;
        const { data } = await getJson<HistoryPage>(path, signal);
        found += data.versions.length;
        all = [...all, data];
        setPages(all);
      } while (found === 0 && all.at(-1)!.cursor !== null);
      setProblem(null);
    } catch (error) {
      if (error instanceof Problem) setProblem(error);
    } finally {
      if (!signal?.aborted) setBusy(false);
    }
  };
  useEffect(() => {
    const ended = new AbortController();
    void load([], ended.signal);
    return () => ended.abort();
  }, [view, entryKey, changed]);
  const versions = pages.flatMap((page) => page.versions);
  return (
    <section>
      <h3>History</h3>
      <ErrorNotice problem={problem}>
        <p>
          <button type="button" disabled={busy} onClick={() => void load(pages)}>
            Try again
          </button>
        </p>
      </ErrorNotice>
      <ol class="history">
        {versions.map((version, i) => (
          <li key={version.offset}>
            <a
              href={linkWith({ version: version.offset })}
              aria-current={at === String(version.offset) ? 'true' : undefined}
              title="The entry as it was then"
            >
              <span class="when" title={dateText(version.logTime)}>
                {timeText(version.logTime).slice(0, 8)}
              </span>{' '}
              {changeText(version, versions[i - 1])}
              {version.user && ` by ${version.user}`}
            </a>
            <code>{version.change === 'put' ? valueLine(version) : ''}</code>
            <a class="quiet" href={link(['topics', view], { open: `${last!.partition}:${version.offset}` })}>
              record {last!.partition}:{version.offset}
            </a>
          </li>
        ))}
      </ol>
      <p class="muted" role="status">
        {busy && `Looking through the log… ${last ? `${countText(last.searched)} of ${countText(last.total)}` : ''}`}
        {!busy &&
          last?.cursor === null &&
          last.logStartOffset > 1 &&
          `The log begins at offset ${countText(last.logStartOffset)}: older versions are gone.`}
        {!busy &&
          versions.length === 0 &&
          last?.cursor === null &&
          last.logStartOffset <= 1 &&
          'Nothing was ever written under this key.'}
      </p>
      {last?.cursor != null && !busy && (
        <button type="button" onClick={() => void load(pages)}>
          Older versions
        </button>
      )}
    </section>
  );
};
