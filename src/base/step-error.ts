import { adviceOf, BaristaError, type ErrorCode, isError } from './errors.js';

/** The steps of an exchange with a server, in their order. */
export type Step = 'lookup' | 'connection' | 'proxy' | 'tls' | 'admission' | 'transfer';

/** What to try if a step fails. Each names checks, and asserts no cause. */
export const STEP_ADVICE: Readonly<Record<Step, string>> = {
  lookup: "Check the host name, and this machine's name servers. If the network requires a proxy, set --proxy.",
  connection:
    'Check the address, that the server runs, and that no firewall blocks the port. If the network requires a proxy, set --proxy.',
  proxy: 'Check the address of the proxy, and that it allows this host and port.',
  tls: 'Check the address and the certificates, and whether this network has a login page, a filter or a low MTU (docs/operate/networks.md).',
  admission: 'Check the certificates, links and permissions on both sides.',
  transfer:
    'Check the network and the load of the server. If only large messages fail, lower the MTU (docs/operate/networks.md).',
};

/** True if the step's advice suits any call. In the other steps it depends on the call, which may have taken effect. */
export function hasOwnAdvice(step: Step | null): step is 'lookup' | 'proxy' | 'tls' {
  return step === 'lookup' || step === 'proxy' || step === 'tls';
}

/** A failure that this side has seen on the network, as opposed to an error in a server's reply. */
export class StepError extends BaristaError {
  readonly #step: Step;

  constructor(
    step: Step,
    code: ErrorCode,
    message: string,
    details: { readonly cause?: unknown; readonly advice?: string } = {},
  ) {
    super(code as 'ERR_CONN', message, { ...(hasOwnAdvice(step) && { advice: STEP_ADVICE[step] }), ...details });
    this.#step = step;
  }

  /** The step of the error, or of one of its causes; null if none has one. */
  static stepOf(error: unknown): Step | null {
    for (let cause = error; isError(cause); cause = cause.cause) {
      if (cause instanceof StepError) return cause.#step;
    }
    return null;
  }
}

/** The errors with which one side refuses the other. */
const OF_ADMISSION: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ERR_TLS',
  'ERR_DENIED',
  'ERR_NOT_LINKED',
  'ERR_IDENTITY',
  'ERR_CLUSTER_MISMATCH',
  'ERR_VERSION_MISMATCH',
  'ERR_RETIRED',
]);

/** What to try if a link between replicas fails with this code. The catalogue's advice on permissions is for users. */
export function linkAdviceOf(code: ErrorCode): string {
  if (code === 'ERR_DENIED')
    return 'Check the certificates, and the permissions that barista limit has given the replicas.';
  return code === 'ERR_TLS' ? STEP_ADVICE.tls : adviceOf(code);
}

/** A failed step as a status shows it. */
export interface StepFailure {
  readonly step: Step;
  /** What was seen, and what to try. */
  readonly text: string;
}

export function stepFailureOf(error: BaristaError): StepFailure {
  const seen = StepError.stepOf(error);
  const step = seen ?? (OF_ADMISSION.has(error.code) ? 'admission' : 'transfer');
  const usual = seen === null ? linkAdviceOf(error.code) : STEP_ADVICE[step];
  const advice = error.advice === adviceOf(error.code) ? usual : error.advice;
  return { step, text: `${error.message.replace(/\.$/, '')}. ${advice}` };
}

/** The failure as a part of a sentence. */
export function describeStepFailure({ step, text }: StepFailure): string {
  return `the ${step === 'tls' ? 'TLS' : step} step fails: ${text}`;
}
