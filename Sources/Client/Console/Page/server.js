// Calls of the console's server. Keys and values are strings with one character for each byte.

const storageName = "martlet-console";

export class Failure extends Error {
  constructor(status, answer) {
    super(answer.error || "The console is not responding. Check that martletctl console is still running.");
    this.status = status;
    this.detail = answer.detail || "";
    this.answer = answer;
  }
}

/** Exchanges the secret in the printed address for the token that this browser uses from now on. */
export async function letIn(secret) {
  const { token } = await post("session", { secret }).then((response) => response.json());
  localStorage.setItem(storageName, token);
}

async function post(name, fields, signal) {
  let response;
  try {
    response = await fetch(`/api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Bearer ${localStorage.getItem(storageName)}` },
      body: JSON.stringify(fields),
      signal,
    });
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new Failure(0, {});
  }
  if (!response.ok) throw new Failure(response.status, await response.json().catch(() => ({})));
  return response;
}

/** The answer of a call. */
export const call = async (name, fields = {}, signal) => (await post(name, fields, signal)).json();

/** The answers of a call that has many, one after the other, until it ends or `signal` aborts it. */
export async function* lines(name, fields, signal) {
  const reader = (await post(name, fields, signal)).body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    while (true) {
      const { value, done } = await reader.read();
      if (done) return;
      const parts = (rest + decoder.decode(value, { stream: true })).split("\n");
      rest = parts.pop();
      for (const part of parts) {
        const answer = JSON.parse(part);
        if (answer.error) throw new Failure(200, answer);
        yield answer;
      }
    }
  } catch (error) {
    if (error instanceof Failure || error.name === "AbortError") throw error;
    throw new Failure(0, {});
  } finally {
    reader.cancel().catch(() => {});
  }
}
