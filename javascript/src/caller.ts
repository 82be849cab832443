// Whose handler or transaction function the current code belongs to.
import { AsyncLocalStorage } from "node:async_hooks";

interface Call {
  owner?: object;
  /** That of the message that an inbox has recorded in this call. */
  cause?: string;
}

const IDLE_MS = 100;
const context = new AsyncLocalStorage<Call>();
let running = 0;
let timer: NodeJS.Timeout | undefined;

/** Calls a function of the program. Until it has ended, caller() is owner in all code that it starts. */
export async function callFor<T>(owner: object, work: () => T | Promise<T>): Promise<T> {
  const call: Call = { owner };
  running++;
  try {
    return await context.run(call, work);
  } finally {
    call.owner = undefined; // its timers and sockets keep the context
    running--;
    timer ??= setTimeout(disableIfIdle, IDLE_MS).unref();
  }
}

export function caller(): object | undefined {
  return context.getStore()?.owner;
}

/** Returns the call that the current code belongs to, until that has ended. */
export function currentCall(): Call | undefined {
  return caller() && context.getStore();
}

/** An enabled context slows down every promise of the process. Switching it for each message would cost more. */
function disableIfIdle(): void {
  timer = undefined;
  if (running === 0) context.disable();
}
