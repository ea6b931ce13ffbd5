// Makes and deletes a join through the REST interface of a broker. What arrives in the channel SOURCE then goes to DESTINATION
// too: a channel or queue of the same broker, or of another one, as in orders@munich. Java 25 runs this file as it is:
//
//     java Join.java make NAME SOURCE DESTINATION [FILTER]
//     java Join.java delete NAME
//
// POSTROAD_URL names the broker, http://127.0.0.1:8161 if it is not set. POSTROAD_USER and POSTROAD_PASSWORD log in.

import module java.net.http;

void main(String[] arguments) throws Exception {
    if (arguments.length >= 4 && arguments[0].equals("make")) {
        String filter = arguments.length > 4 ? text(arguments[4]) : "null";
        String settings = "{\"source\": %s, \"destination\": %s, \"filter\": %s}";
        String body = settings.formatted(text(arguments[2]), text(arguments[3]), filter);
        // PUT makes the join under this name, or changes it to these settings.
        call("PUT", arguments[1], body);
        IO.println("made " + arguments[1]);
    } else if (arguments.length == 2 && arguments[0].equals("delete")) {
        call("DELETE", arguments[1], "");
        IO.println("deleted " + arguments[1]);
    } else {
        System.err.println("usage: make NAME SOURCE DESTINATION [FILTER], or delete NAME");
        System.exit(2);
    }
}

/** Calls the broker. A refusal ends the program with the broker's words: a code for programs, and a sentence. */
void call(String method, String join, String body) throws Exception {
    String broker = System.getenv().getOrDefault("POSTROAD_URL", "http://127.0.0.1:8161");
    String name = URLEncoder.encode(join, StandardCharsets.UTF_8).replace("+", "%20");
    HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(broker + "/api/v1/joins/" + name));
    request.method(method, HttpRequest.BodyPublishers.ofString(body));
    if (!body.isEmpty()) {
        request.header("Content-Type", "application/json");
    }
    String user = System.getenv("POSTROAD_USER");
    if (user != null) {
        String login = user + ":" + System.getenv().getOrDefault("POSTROAD_PASSWORD", "");
        byte[] bytes = login.getBytes(StandardCharsets.UTF_8);
        request.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(bytes));
    }
    try (HttpClient client = HttpClient.newHttpClient()) {
        HttpResponse<String> answer = client.send(request.build(), HttpResponse.BodyHandlers.ofString());
        if (answer.statusCode() >= 300) {
            System.err.println(answer.body());
            System.exit(1);
        }
    } catch (ConnectException _) {
        System.err.println("the broker at " + broker + " does not answer");
        System.exit(1);
    }
}

/** A text in JSON. */
String text(String value) {
    StringBuilder json = new StringBuilder("\"");
    for (char sign : value.toCharArray()) {
        json.append(sign == '"' || sign == '\\' || sign < ' ' ? "\\u%04x".formatted((int) sign) : sign);
    }
    return json.append('"').toString();
}
