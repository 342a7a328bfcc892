%% Register Erlang functions as MCP tools for the whole cluster. With erlmcp running:
%%
%%   erlc calculator.erl
%%   erl -name calc@127.0.0.1 -setcookie COOKIE -eval "calculator:start('erlmcp@127.0.0.1')"
-module(calculator).
-export([start/1, add/1, primes/2]).

start(Erlmcp) ->
    Add = fun(Arguments) -> ok = erpc:call(Erlmcp, erlmcp_server, add_tool, Arguments) end,
    Numbers = fun(Names) -> #{type => object, required => Names,
                              properties => maps:from_list([{Name, #{type => number}} || Name <- Names])} end,
    ReadOnly = #{annotations => #{readOnlyHint => true}},
    Add([sum, "Adds two numbers.", Numbers([a, b]), {?MODULE, add}, ReadOnly]),
    Add([primes, "Primes up to a number, slowly.", Numbers([to]), fun ?MODULE:primes/2, ReadOnly]).

add(#{<<"a">> := A, <<"b">> := B}) ->
    A + B.

%% A function of arity 2 also receives a process to which it can send progress messages.
primes(#{<<"to">> := To}, Client) ->
    Primes = [begin
                  timer:sleep(200),
                  Client ! {progress, N, To},
                  N
              end || N <- lists:seq(2, trunc(To)), [] =:= [D || D <- lists:seq(2, N - 1), N rem D =:= 0]],
    io_lib:format("~w", [Primes]).
