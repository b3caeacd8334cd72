import { describe, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { METRICS, type MetricName } from '#platform';

const folder = join(dirname(fileURLToPath(import.meta.url)), '..', '..', 'docs', 'monitoring');
const read = (name: string): string => readFileSync(join(folder, name), 'utf8');

/** Labels that every series has, from Prometheus and from the node. */
const COMMON_LABELS = ['job', 'instance', 'node', 'region'];

/** Returns the metrics and labels in the expressions that no node exports. */
const unknownIn = (expressions: readonly string[]): string[] =>
  expressions.flatMap((expression) =>
    [...expression.matchAll(/\b(tideline_\w+)(?:\{([^}]*)\})?/g)].flatMap(([, series, matchers = '']) => {
      const histogram = series.replace(/_(bucket|sum|count)$/, '');
      const name = histogram in METRICS ? histogram : series;
      if (!(name in METRICS)) return [series];
      const { type, labels } = METRICS[name as MetricName];
      if ((type === 'histogram') !== (name !== series)) return [`${series} of a ${type}`];
      const known: readonly string[] = [...labels, ...COMMON_LABELS];
      const usedLabels = [...matchers.matchAll(/(\w+)\s*[=!]/g)].map(([, label]) => label);
      return usedLabels.filter((label) => !known.includes(label)).map((label) => `${series}{${label}}`);
    }),
  );

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string }[];
}

describe('the files for Prometheus and Grafana', () => {
  test('the dashboard uses only metrics that nodes export', () => {
    const { panels } = JSON.parse(read('grafana.json')) as { panels: Panel[] };
    const expressions = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
    expect(expressions.length).toBeGreaterThan(panels.length / 2);
    expect(unknownIn(expressions)).toEqual([]);
  });

  test('the alert rules use only metrics that nodes export', () => {
    const { groups } = parse(read('alerts.yaml')) as { groups: { rules: { expr: string }[] }[] };
    const expressions = groups.flatMap(({ rules }) => rules.map(({ expr }) => expr));
    expect(expressions.every((expression) => expression.includes('tideline_'))).toBe(true);
    expect(unknownIn(expressions)).toEqual([]);
  });

  test('the check finds an unknown metric, an unknown label and a wrong metric type', () => {
    const wrong = 'tideline_gone > tideline_raft_term{topic="a", view="b"} + tideline_storage_sync_seconds';
    expect(unknownIn([wrong])).toEqual([
      'tideline_gone',
      'tideline_raft_term{view}',
      'tideline_storage_sync_seconds of a histogram',
    ]);
  });

  const promtool = (...args: string[]) => spawnSync('promtool', args, { cwd: folder, encoding: 'utf8' });
  const hasPromtool = promtool('--version').status === 0;
  if (!hasPromtool) console.log('skipped: promtool is not installed (apt-get install prometheus)');

  (hasPromtool ? test : test.skip)('the alert rules fire when they should, and only then', () => {
    const { status, stdout, stderr } = promtool('test', 'rules', 'alerts.test.yaml');
    expect([status, stdout + stderr]).toEqual([0, expect.stringContaining('SUCCESS')]);
  });
});
