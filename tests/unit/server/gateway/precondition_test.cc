#include "server/gateway/formats/precondition.h"

#include <doctest/doctest.h>

namespace {

using namespace cairn::server;
using Kind = Precondition::Kind;

TEST_CASE("If-Match: one tag or *") {
    CHECK(parse_precondition({}).kind == Kind::absent);
    CHECK(parse_precondition("*").kind == Kind::any);
    CHECK(parse_precondition("\"42\"").kind == Kind::tags);
    CHECK(parse_precondition("\"42\"").required_index() == 42);
    CHECK(parse_precondition("42").required_index() == 42);
    CHECK(parse_precondition("\"42\",").required_index() == 42);
    CHECK(parse_precondition("\"18446744073709551614\"").required_index() ==
          18446744073709551614ULL);
}

TEST_CASE("If-Match: tags that were never ours match nothing") {
    for (const char* field :
         {"W/\"42\"", "\"0\"", "\"042\"", "\"abc\"", "\"\"", "\"-1\"", "\"+42\"", "\"42x\"",
          "\"18446744073709551615\"", "\"18446744073709551616\"", "\"99999999999999999999999999\"",
          "\"*\""}) {
        CAPTURE(field);
        CHECK(parse_precondition(field).kind == Kind::tags);
        CHECK(parse_precondition(field).required_index() == never_index);
    }
}

TEST_CASE("If-Match: lists and garbage") {
    CHECK(parse_precondition("\"1\", \"2\"").tags.size() > 1);
    CHECK(parse_precondition("\"1\",\"1\"").tags.size() > 1);
    CHECK(parse_precondition("W/\"1\", \"2\", \"3\"").tags.size() > 1);
    for (const char* field : {"", ",", "4 2", "\"42", "42\"", "'42'", "\"4 2\"", "w/\"42\"",
                              "W/ \"42\"", "W/42", "\"42\" \"43\"", "\"42\"x", "*,\"42\"",
                              "\"42\",*", "**", "* *", "\"1\", x", "\"1\x01\""}) {
        CAPTURE(field);
        CHECK(parse_precondition(field).kind == Kind::malformed);
    }
}

TEST_CASE("If-None-Match: lists, weakly") {
    CHECK(parse_precondition({}).kind == Kind::absent);
    CHECK_FALSE(parse_precondition({}).names(42));
    CHECK(parse_precondition("*").kind == Kind::any);
    CHECK(parse_precondition("*").names(42));
    CHECK(parse_precondition("\"42\"").names(42));
    CHECK_FALSE(parse_precondition("\"42\"").names(43));
    CHECK(parse_precondition("W/\"42\"").names(42));
    CHECK(parse_precondition("\"abc\" ,, W/\"7\",\t\"42\",").names(42));
    CHECK(parse_precondition("\"18446744073709551615\"").kind == Kind::tags);
    CHECK_FALSE(parse_precondition("\"18446744073709551615\"").names(never_index));
    CHECK_FALSE(parse_precondition("\"042\"").names(42));
    for (const char* field : {"", "42x", "\"42", "*, \"42\"", "\"1\" \"2\""}) {
        CAPTURE(field);
        CHECK(parse_precondition(field).kind == Kind::malformed);
        CHECK_FALSE(parse_precondition(field).names(42));
    }
}

}  // namespace
