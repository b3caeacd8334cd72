import { metricsMarkdown, optionsMarkdown } from '#platform';
import { commandsMarkdown } from '../../apps/gateway/src/redis/commands/commands-markdown.js';
import { GENERATED } from './markdown.js';

/** Returns docs/reference.md: the options, metrics and Redis commands of a node. */
export const nodePage = (): string => `# Reference of nodes

${GENERATED}

[Options](#options) · [Metrics](#metrics) · [Redis commands](#redis-commands)

## Options

Set an option as a flag (\`--base-port 7400\`), an environment variable (\`TIDELINE_BASE_PORT=7400\`) or a line in \`tideline.yaml\` (\`basePort: 7400\`), in that order
of [precedence](operations.md#options). A default of "none" means unset. If a description ends with programs in parentheses, only those use the option; the
other programs accept and ignore it.

${optionsMarkdown()}
## Metrics

\`GET /metrics\` returns these metrics in Prometheus format, along with the standard Node.js process metrics.

${metricsMarkdown()}
## Redis commands

\`…\` marks a repeatable argument, \`[ ]\` an optional one, and \`|\` alternatives. [Redis clients](redis.md) lists the differences from Redis.

${commandsMarkdown()}`;
