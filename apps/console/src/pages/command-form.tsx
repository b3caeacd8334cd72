import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { keyPath, send } from '../api';
import { wordsOf } from '../collections';
import { useDeletion } from '../parts/deletion';
import { Value } from '../parts/value';
import { useWrite, type Attempt } from '../parts/write';
import { isDeletingCommand } from '../records';

/** Returns no name for a line that cannot be split into words. Running it then says what is wrong. */
const nameIn = (line: string): string | undefined => {
  try {
    return wordsOf(line)[0];
  } catch {
    return undefined;
  }
};

/** Runs any command of a data type on one entry, and shows its result. */
export const CommandForm = ({
  view,
  entryKey,
  onChange,
}: {
  view: string;
  entryKey: string;
  onChange: () => void;
}): JSX.Element => {
  const [answer, setAnswer] = useState<{ readonly result: unknown } | null>(null);
  const write = useWrite();
  const deletion = useDeletion(view, write);
  const run = async (line: string): Promise<void> => {
    const attempt: Attempt = async (key) => {
      const [op = '', ...args] = wordsOf(line);
      const path = keyPath(view, entryKey, '/commands');
      setAnswer(await send('POST', path, { op: op.toLowerCase(), args }, { 'idempotency-key': key }));
      onChange();
      return null;
    };
    if (!isDeletingCommand(nameIn(line))) await write.run(line, attempt);
    else if (await deletion.run(entryKey, line, attempt)) onChange();
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        setAnswer(null);
        void run(String(new FormData(event.currentTarget).get('line')));
      }}
    >
      <p class="bar">
        <input
          name="line"
          class="wide"
          aria-label="Command"
          placeholder={'A command without the key: hset city "New York"'}
          required
          spellcheck={false}
        />
        <button disabled={write.busy}>Run</button>
      </p>
      {deletion.notice}
      {answer === null ? write.outcome : <Value of={{ value: answer.result ?? 'null' }} name="Result" />}
    </form>
  );
};
