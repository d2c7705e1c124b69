#include "textflag.h"

// func productAVX2(query *int16, vector *int8, n int) int32
TEXT ·productAVX2(SB), NOSPLIT, $0-28
	MOVQ  query+0(FP), SI
	MOVQ  vector+8(FP), DI
	MOVQ  n+16(FP), CX
	VPXOR Y0, Y0, Y0
	VPXOR Y1, Y1, Y1

block:
	PREFETCHT0 1024(DI)     // callers scan arrays of vectors; a prefetch never faults
	VPMOVSXBW  (DI), Y2
	VPMOVSXBW  16(DI), Y3
	VPMADDWD   (SI), Y2, Y2
	VPMADDWD   32(SI), Y3, Y3
	VPADDD     Y2, Y0, Y0
	VPADDD     Y3, Y1, Y1
	ADDQ       $64, SI
	ADDQ       $32, DI
	SUBQ       $32, CX
	JNZ        block

	// Add the sixteen sums.
	VPADDD       Y1, Y0, Y0
	VEXTRACTI128 $1, Y0, X1
	VPADDD       X1, X0, X0
	VPSHUFD      $0x4e, X0, X1
	VPADDD       X1, X0, X0
	VPSHUFD      $0xb1, X0, X1
	VPADDD       X1, X0, X0
	VMOVD        X0, AX
	VZEROUPPER
	MOVL         AX, ret+24(FP)
	RET
