// Questions to the node. Names of keys travel in the body, so that they reach no log.

export class Unanswered extends Error {}
export class NoSession extends Error {}

export async function ask(name, question) {
	let response, answer;
	try {
		response = await fetch(name, { method: 'POST', body: JSON.stringify(question), signal: AbortSignal.timeout(15000) });
		answer = await response.json();
	} catch (error) {
		throw new Unanswered(error.message);
	}
	if (response.status === 401) throw new NoSession();
	if (answer.error) throw Object.assign(new Error(answer.error), { answer });
	return answer;
}
