%% Functions that test_erlang.py registers as tools.
-module(beam).
-export([start/1, stay/1, echo/1, steps/2, crash/1, deep/1, big/1, wait/1, waits/1]).

start(Erlmcp) ->
    [ok = add(Erlmcp, Name, Function) || {Name, Function} <-
        [{echo, {beam, echo}}, {steps, fun beam:steps/2}, {crash, {beam, crash}}, {deep, {beam, deep}},
         {big, {beam, big}}, {wait, {beam, wait}}, {waits, {beam, waits}}]],
    Resource = [<<"beam://motto">>, <<"A text.">>, {beam, echo}],
    ok = erpc:call(Erlmcp, erlmcp_server, add_resource, Resource),
    ok.

add(Erlmcp, Name, Function) ->
    Schema = #{type => object, properties => #{steps => #{type => integer}}},
    Reads = #{annotations => #{readOnlyHint => true}},
    erpc:call(Erlmcp, erlmcp_server, add_tool, [Name, "A test.", Schema, Function, Reads]).

%% Check that duplicate and invalid registrations are rejected.
stay(Erlmcp) ->
    {error, {exists, _}} = add(Erlmcp, echo, {beam, echo}),
    {error, {invalid, _}} = add(Erlmcp, echo, beam),
    [{error, {invalid, _}} = rpc:call(Erlmcp, erlmcp_server, add_tool, Arguments) || Arguments <-
        [[other, <<>>, #{type => array}, {beam, echo}],
         [<<255>>, <<>>, #{type => object}, {beam, echo}],
         [other, <<255>>, #{type => object}, {beam, echo}]]],
    ok = rpc:call(Erlmcp, erlmcp_server, delete_tool, [other]),
    ok.

echo(Argument) ->
    io_lib:format("~p", [Argument]).

steps(#{<<"steps">> := Steps}, Client) ->
    [begin timer:sleep(250), Client ! {progress, Step, Steps} end || Step <- lists:seq(1, Steps)],
    <<"done">>.

crash(_) ->
    error({no_such_city, bern}).

big(_) ->
    1 bsl 64.

%% Return a term that exceeds erlmcp's nesting limit.
deep(_) ->
    lists:foldl(fun(_, Inner) -> [Inner] end, [], lists:seq(1, 1000)).

%% wait/1 blocks forever. waits/1 returns whether it is still running.
wait(_) ->
    register(waiting, self()),
    timer:sleep(infinity).

waits(_) ->
    whereis(waiting) =/= undefined.
