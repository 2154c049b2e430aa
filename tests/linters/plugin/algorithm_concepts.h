// Clang 22 needs a tenth of a second to check the constraints of one call of a ranges algorithm.
// The costly ones only reject wrong code, which the compiler does too, so the linter assumes them.
#pragma once

#include <clang/AST/ASTContext.h>
#include <clang/AST/DeclTemplate.h>
#include <clang/AST/ExprCXX.h>
#include <llvm/ADT/STLExtras.h>

namespace cairn::lint {

// Call it for each declaration at the top level, as soon as Clang has parsed that.
inline void assume_algorithm_concepts(clang::Decl& declaration) {
    // Not indirect_strict_weak_order, which chooses among the overloads of ranges::max.
    static constexpr llvm::StringLiteral names[] = {"indirect_binary_predicate",
                                                    "indirect_equivalence_relation",
                                                    "indirect_unary_predicate",
                                                    "indirectly_comparable",
                                                    "indirectly_unary_invocable",
                                                    "mergeable",
                                                    "sortable"};
    const auto* space = llvm::dyn_cast<clang::NamespaceDecl>(&declaration);
    if (space == nullptr || !space->isStdNamespace()) {
        return;
    }
    const clang::ASTContext& context = declaration.getASTContext();
    for (clang::Decl* member : space->decls()) {
        auto* constraint = llvm::dyn_cast<clang::ConceptDecl>(member);
        if (constraint != nullptr && llvm::is_contained(names, constraint->getName())) {
            constraint->setDefinition(clang::CXXBoolLiteralExpr::Create(
                context, true, context.BoolTy, constraint->getLocation()));
        }
    }
}

}  // namespace cairn::lint
