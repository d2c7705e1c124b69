// Requests to the node. Key names travel in the body, so that they appear in no access log.

export class NoResponse extends Error {}
export class NoSession extends Error {}

export async function request(name, body) {
	let response, answer;
	try {
		response = await fetch(name, { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(15000) });
		answer = await response.json();
	} catch (error) {
		throw new NoResponse(error.message);
	}
	if (response.status === 401) throw Object.assign(new NoSession(answer.error), { withoutLogin: answer.withoutLogin });
	if (answer.error) throw Object.assign(new Error(answer.error), { answer });
	return answer;
}
