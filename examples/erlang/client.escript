#!/usr/bin/env escript
%% An MCP client with failover, using only OTP.
%%
%%     client.escript [URL,URL,URL [TOOL [ARGUMENTS]]]
%%
%% Connects, lists the tools and calls one. If a node fails, the request is resent to the next node.
%% The cluster deduplicates it by session and request ID.
%%
%% Responses are printed as raw JSON. On OTP 27, json:decode/1 converts them to maps.
-mode(compile).

-define(HELLO, "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{},"
        "\"clientInfo\":{\"name\":\"example\",\"version\":\"1\"}}").
-define(TRIES, 100). % total across all nodes, 200 ms apart

main([]) -> main(["http://127.0.0.1:8080/mcp"]);
main([Urls]) -> main([Urls, "forecast"]);
main([Urls, Tool]) -> main([Urls, Tool, "{\"city\": \"Bern\", \"days\": 3}"]);
main([Urls, Tool, Arguments]) ->
    {ok, _} = application:ensure_all_started(inets),
    Nodes = string:split(Urls, ",", all),
    {Headers, _} = rpc(Nodes, [], 1, "initialize", ?HELLO),
    Session = [{"Mcp-Session-Id", proplists:get_value("mcp-session-id", Headers)},
               {"Mcp-Protocol-Version", "2025-11-25"}],
    {_, Tools} = rpc(Nodes, Session, 2, "tools/list", "{}"),
    io:format("tools: ~ts~n", [Tools]),
    {_, Result} = rpc(Nodes, Session, 3, "tools/call",
                      ["{\"name\":\"", Tool, "\",\"arguments\":", Arguments, "}"]),
    io:format("result: ~ts~n", [Result]).

%% Send a request. Return the headers and JSON from the first node that responds.
rpc(Nodes, Session, Id, Method, Params) ->
    Body = iolist_to_binary(io_lib:format("{\"jsonrpc\":\"2.0\",\"id\":~b,\"method\":\"~s\",\"params\":~ts}",
                                          [Id, Method, Params])),
    send(Nodes, [{"Accept", "application/json, text/event-stream"} | Session], Body, ?TRIES).

send([Node | Others], Headers, Body, Tries) when Tries > 0 ->
    Request = {Node, Headers, "application/json", Body},
    case httpc:request(post, Request, [{connect_timeout, 1000}], [{body_format, binary}]) of
        {ok, {{_, 200, _}, Fields, Content}} ->
            %% The body is either one line of JSON or an SSE stream with JSON in its data fields.
            case re:run(Content, "^(?:data: *)?({.*\"(?:result|error)\":.*})\r?$",
                        [multiline, {capture, [1], binary}]) of
                {match, [Response]} -> {Fields, Response};
                nomatch -> next(Node, "incomplete response", Others, Headers, Body, Tries)
            end;
        {ok, {{_, 503, _}, _, _}} -> next(Node, "service unavailable", Others, Headers, Body, Tries);
        {ok, {{_, Code, _}, _, Reason}} -> fail("~b: ~ts", [Code, Reason]);
        {error, Reason} -> next(Node, io_lib:format("~0p", [Reason]), Others, Headers, Body, Tries)
    end;
send(_, _, _, 0) -> fail("no node is available", []).

next(Node, Reason, Others, Headers, Body, Tries) ->
    io:format(standard_error, "~s: ~ts; trying the next node~n", [Node, Reason]),
    timer:sleep(200),
    send(Others ++ [Node], Headers, Body, Tries - 1).

fail(Format, Args) ->
    io:format(standard_error, Format ++ "~n", Args),
    halt(1).
