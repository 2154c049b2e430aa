"""C++ files for self_test.py, with faults that tests/linters/plugin must find and correct code that it must accept."""
AWAITS = "tests/old_awaits.cc"  # exempt, which must not matter
AWAITS_HEAD = """#include <coroutine>
#include <optional>
#include <string>
template <class T> struct Ready : std::suspend_never { T await_resume(); };
struct Task { struct promise_type {
    Task get_return_object(); void unhandled_exception(); template <class T> void return_value(T&&);
    std::suspend_never initial_suspend(); std::suspend_never final_suspend() noexcept; std::suspend_never yield_value(bool);
}; };
using Text = std::optional<std::string>;
struct Object { std::string name; bool ok() const; };
struct Options { bool flag = false; Text text = {}; };
Object make(); Text text(); bool use(const Text&); bool both(bool, bool); bool take(Object, bool);
Ready<bool> ask(bool = true); Ready<Text> fetch(); Ready<bool> call(int, Options);
extern bool shared; struct Guarded { bool flag = shared && make().ok(); }; struct Outer { int size; Guarded inner; };
Ready<bool> by_default(bool = shared && make().ok()); Ready<bool> guard(Guarded); Ready<bool> nest(Outer);
bool operator&&(Object, Object);
#define BOTH(left, right) ((left) && (right))
#define AWAIT(awaitable) co_await awaitable"""
MISCOMPILED = (  # by GCC 16.2
    "while (c && co_await ask()) {}",
    "co_return c && co_await ask();",
    "co_return c ? co_await fetch() : std::nullopt;",
    "t = c ? co_await fetch() : std::nullopt;",
    "t = c ? co_await fetch() : co_await fetch();",
    "b = use(c ? co_await fetch() : Text());",
    "b = both(c && co_await ask(), true);",
    't = Text(c && co_await ask() ? "yes" : "no");',
    "b = co_await ask(c && make().ok());",
    "b = !co_await ask() && make().ok();",
    "b = take(make(), c && co_await ask());",
    "b = co_await ask(c and make().ok());",
    "b = co_await ask(not c or use(text()));",
    "b = co_await ask(c&&make().ok());",
    "b = co_await call(1, {.flag = c && make().ok()});",
    "b = co_await call(1, {.flag = c && use(text())});",
    "b = co_await call(1, {.flag = c ? make().ok() : false});",
    "b = co_await call(1, {.text = c ? Text(make().name) : Text()});",
    'b = co_await call(1, {.text = c ? make().name : "none"});',
    "b = both(BOTH(c, co_await ask()), true);",
    "b = both(c and co_await ask(), true);",
)
ALSO_FORBIDDEN = (
    "if (c || co_await ask()) {}",
    "b = c && AWAIT(ask());",
    "co_yield c && make().ok();",
    "co_await by_default();",
    "co_await guard({});",
    "co_await nest({.size = 1});",
    "b = co_await ask([both = c && b] { return both; }());",
    "auto inner = [](bool d) -> Task { co_return d && co_await ask(); };",
    "auto generic = [](auto d) -> Task { co_return d && co_await d; };",
    "auto fold = [](auto... all) -> Task { co_return (co_await all && ...); };",
)
ALLOWED = (
    "if (c && b) { co_await ask(); }",
    "if (c && b) co_await ask(); else if (co_await ask()) {}",
    "if (Text first = co_await fetch(); c && use(first)) {}",
    "co_await by_default(c); co_await guard({.flag = c});",
    "bool first = c && b, second = co_await ask();",
    "co_await ask([&] { return c && make().ok(); }());",
    "b = c && use(([]() -> Task { co_return co_await ask(); }, text()));",
    'auto&& value = co_await call(1, {.text = "a && b ? c : d"});',
)

# One unit. The first file has everything that the others lack.
PROVIDER = """#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>
#include "server/forward.h"
#include "server/widget.h"
namespace { int helper(int) { return 1; } }
using std::vector;
using Count = int;
namespace short_name = std::ranges;
using namespace std::string_literals;
vector<std::string> provided = {"text"s};
int provider() { return helper(short_name::min(1, 2)); }"""
FORWARD = '#include "server/forward.h"\n'
HEADERS = {
    "server/base.h": "struct Base { int number; };\ntemplate <class T> T twice(T value) { return value + value; }",
    "server/widget.h": '#include "server/base.h"\nstruct Widget : Base { int size; };\n#define WIDGETS 2',
    "server/forward.h": "struct Base;\nstruct Widget;\nWidget& widget();\nWidget copy();\ntemplate <class T> T twice(T);",
}
# The name of a source: its text, and what it lacks; None: nothing.
SOURCES = {
    "no_header": ("Widget* no_header;", "server/widget.h"),
    "no_macro": ("int no_macro = WIDGETS;", "the macro WIDGETS"),
    "no_system_macro": ("int no_system_macro = ENOENT;", "the macro ENOENT"),
    "no_std_header": ("#include <cstddef>\nstd::set<int>* no_std_header;", "'std::set'"),
    "no_helper": ("int no_helper() { return helper(1); }", "server/provider.cc"),
    "no_helper_in_lambda": ("#include <algorithm>\nbool in_lambda(int (&all)[2]) {\n"
                            "return std::ranges::any_of(all, [](auto each) { return helper(each) > 0; }); }",
                            "server/provider.cc"),
    "no_helper_in_visitor": ("#include <variant>\nvoid in_visitor(std::variant<char, int> any) {\n"
                             "std::visit([](auto each) -> void { if constexpr (sizeof each > 1) helper(each); }, any); }",
                             "server/provider.cc"),
    "no_using": ("#include <vector>\nvector<int>* no_using;", "server/provider.cc"),
    "no_alias": ("Count no_alias;", "'Count'"),
    "no_namespace_alias": ("#include <algorithm>\nint smallest() { return short_name::min(1, 2); }", "'short_name'"),
    "no_directive": ('#include <string>\nauto no_directive() { return "text"s; }', "using namespace"),
    "no_template_body": (FORWARD + "int no_template_body() { return twice(1); }", "definition of 'twice'"),
    "incomplete_member": (FORWARD + "int member() { return widget().size; }", "definition of 'Widget'"),
    "incomplete_result": (FORWARD + "void result() { copy(); }", "definition of 'Widget'"),
    "incomplete_base": (FORWARD + "Base& base() { return widget(); }", "definition of 'Widget'"),
    "incomplete_size": (FORWARD + "auto size = sizeof(Widget);", "definition of 'Widget'"),
    "incomplete_optional": (FORWARD + "#include <optional>\nstruct Maybe { std::optional<Widget> one; };", "of 'Widget'"),
    "incomplete_owned": (FORWARD + "#include <memory>\nstruct Owner { ~Owner(); std::unique_ptr<Widget> one; };\n"
                         "Owner::~Owner() = default;", "definition of 'Widget'"),
    "forward_is_enough": (FORWARD + "#include <memory>\nstruct Holder { ~Holder(); std::unique_ptr<Widget> one; };\n"
                          "Widget* pointer(Holder& holder) { return holder.one ? holder.one.get() : &widget(); }", None),
    "indirect_include": ('#include "server/widget.h"\nint indirect(Base base) { return twice(base.number); }', None),
    "own_using": ("#include <vector>\nusing Count = int;\n"
                  "namespace own { using std::vector; vector<Count>* own_using; }", None),
    "lacking_header": ('#include "server/widget.h"\n#include "server/lacking.h"', None),
    "unused_using": ("#include <set>\nnamespace unused { using std::set; }", "misc-unused-using-decls"),
    "duplicate": ('#include <set>\n#include <set>\n#include "server/duplicate.h"\n#include "server/nested.h"',
                  "duplicate-include"),
}
FAULTY_HEADERS = {
    "server/lacking.h": ("inline Widget* lacking;", "server/widget.h"),
    "server/duplicate.h": ("#include <set>\n#include <set>", "duplicate-include"),
    "server/nested.h": ("#ifndef NESTED\n#ifndef NESTED\n#endif\n#endif", "redundant-preprocessor"),
}
# Each is a library.
ALONE = {
    "server/broken.cc": ("int broken = undeclared;", "undeclared"),
    # lazy_instances.h doesn't foresee this constant expression.
    "server/constant.cc": ("#include <bit>\nvoid constant() { const int two = std::popcount(3U); static_assert(two == 2); }",
                           None),
}
LIBRARIES = {"joined": ["server/provider.cc", *(f"server/{name}.cc" for name in SOURCES)],
             **{f"alone{number}": [path] for number, path in enumerate([AWAITS, *ALONE])}}


def unformatted(path, text):
    return "// clang-format off\n" + ("#pragma once\n" if path.endswith(".h") else "") + text + "\n"


def files():
    """Path: its text, and what the report about it contains; None: there must be no report."""
    found = {"server/provider.cc": (PROVIDER, None), **{path: (text, None) for path, text in HEADERS.items()},
             **{f"server/{name}.cc": case for name, case in SOURCES.items()}, **FAULTY_HEADERS, **ALONE}
    return {path: (unformatted(path, text), expected) for path, (text, expected) in found.items()}


def awaits():
    """The text of AWAITS, and for each form its PATH:LINE, its text, and what the report about it contains."""
    lines, cases = unformatted(AWAITS, AWAITS_HEAD).splitlines(), []
    for form in (*MISCOMPILED, *ALSO_FORBIDDEN, *ALLOWED):
        lines.append(f"Task form{len(lines)}(bool c, bool b, Text t) {{ {form} co_return 0; }}")
        cases.append((f"{AWAITS}:{len(lines)}", form, None if form in ALLOWED else "cairn-conditional-await"))
    return "\n".join(lines) + "\n", cases
