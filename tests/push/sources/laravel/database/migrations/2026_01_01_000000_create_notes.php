<?php
return new class extends Illuminate\Database\Migrations\Migration {
    public function up()
    {
        Illuminate\Support\Facades\Schema::create('notes', function ($table) {
            $table->id();
            $table->text('title');
        });
    }
};
