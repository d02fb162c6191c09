const greeting: string = "built";
