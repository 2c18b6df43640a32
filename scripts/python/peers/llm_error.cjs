// Usage: node llm_error.cjs URL TEAM. Prints the error that OpenAI's SDK raises for a chat completion.
const { OpenAI } = require("openai");

const [url, team] = process.argv.slice(2);
const client = new OpenAI({ baseURL: `${url}/v1`, apiKey: "test", defaultHeaders: { "x-team": team } });
client.chat.completions
  .create({ model: "large", messages: [{ role: "user", content: "hello" }] })
  .catch((error) => console.log(`${error.constructor.name} ${error.code}: ${error.message}`));
